// Tests the search for the data of stores in a machine's directory.
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { findPreviousCopies } from '../../src/server/previous-copies.ts'
import { nodeFileSystem } from '../../src/storage/node-file-system.ts'
import { replaceSmallFile } from '../../src/storage/small-file.ts'
import { temporaryDirectory } from '../backup/schedule/test-source.ts'

test('main lists the copies that were set aside apart from the directories of nodes', async () => {
  const dataDir = temporaryDirectory()
  const [moved, hosted] = ['a', 'b'].map((digit) => digit.repeat(16))
  const write = async (id, entry, name) => {
    const path = join(dataDir, 'stores', id, entry)
    mkdirSync(path, { recursive: true })
    await replaceSmallFile(nodeFileSystem, join(path, 'identity'), { name })
    return path
  }
  const path = await write(moved, 'previous-1', 'orders.n1')
  await write(hosted, 'node', 'events.0.n1')
  expect(await findPreviousCopies({ name: 'n1', dataDir }, undefined)).toEqual({
    previousCopies: [{ store: 'orders', machine: 'n1', path }],
    storeNodes: [{ store: 'events.0', id: hosted }],
  })
})
