// Changes the identities that in-process nodes report and check, because the test kit can neither restore nor copy.
import { QuorateNode } from '../../src/node/quorate-node.ts'

/** `rename` receives and returns a value of the header Quorate-Store. */
export function renameStores(rename: (store: string) => string): Disposable {
  const nodeInfo = Reflect.get(QuorateNode.prototype, 'nodeInfo')
  QuorateNode.prototype.nodeInfo = function () {
    const info = nodeInfo.call(this)
    return { ...info, store: rename(info.store!) }
  }
  return { [Symbol.dispose]: () => void (QuorateNode.prototype.nodeInfo = nodeInfo) }
}

/** Makes a store a successor of all others that are renamed in this way. */
export const inOneLineage = (store: string): string => store.replace(/^\S+ .{8}/, 'main 00000000')
