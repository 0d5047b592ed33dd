// Files whose checksums are valid, but whose content this release did not write: that of a later release after a
// rollback, or of a faulty program. A node must not start on a misreading of them, and must not overwrite them.
import { expect, test } from 'vitest'

import { crc32 } from '../../src/lib/checksum.ts'
import { readIdentity } from '../../src/storage/identity-file.ts'
import { openIncarnations } from '../../src/storage/incarnation-registry.ts'
import { replaceSmallFile } from '../../src/storage/small-file.ts'
import { openStarts } from '../../src/storage/start-registry.ts'
import { PointerFile } from '../../src/storage/state-db/disk/pointer-file.ts'
import { SimulatedFileSystem } from '../../src/testing/simulated-file-system.ts'
import { contentOf, hardState, NODE_A, withLog, write } from './support.ts'

async function overwrite(disk, path, bytes) {
  const handle = await disk.open(path, { mode: disk.paths().includes(path) ? 'update' : 'create', isDurable: true })
  await handle.write(bytes, 0)
  await handle.close()
}

async function expectRejected(disk, path, open, code) {
  const before = Buffer.from(disk.content(path))
  await expect(open()).rejects.toMatchObject({ code, message: expect.stringContaining(path) })
  expect(disk.content(path)).toEqual(before)
}

const OPENERS = {
  starts: (disk) => openStarts(disk, '/file', (bytes) => new Uint8Array(bytes)),
  incarnations: (disk) => openIncarnations(disk, '/file'),
  identity: (disk) => readIdentity(disk, '/file', { formatVersion: 1 }),
}

test.each([
  ['starts', { format: 2 }, 'NEWER_FORMAT'],
  ['starts', { format: 1, own: {}, members: {} }, 'INCOMPLETE'],
  ['incarnations', { format: 2 }, 'NEWER_FORMAT'],
  ['incarnations', { format: 1, own: '1'.repeat(32), isRegistered: true, members: [[NODE_A, 7]] }, 'INCOMPLETE'],
  ['identity', { formatVersion: 1, name: 'n1' }, 'INCOMPLETE'],
])('the %s file with %j is rejected as %s', async (name, content, code) => {
  const disk = new SimulatedFileSystem()
  await replaceSmallFile(disk, '/file', content)
  await expectRejected(disk, '/file', () => OPENERS[name](disk), code)
})

test.each([
  [{ format: 99 }, 'NEWER_FORMAT'],
  [{ format: 0 }, 'OLDER_FORMAT'],
  [{ state: 0 }, 'STATE_CORRUPTION'],
  [{ pendingMarker: { term: 1, index: 1 } }, 'STATE_CORRUPTION'],
])('a state pointer with %j is rejected as %s', async (change, code) => {
  const disk = new SimulatedFileSystem()
  await disk.makeDirectory('/state')
  const file = new PointerFile(disk, '/state')
  await file.write({ state: 1, pendingMarker: undefined, receivedIndex: 0 })
  const line = JSON.stringify({ ...JSON.parse(disk.content(file.path).toString().split('\n')[0]), ...change })
  await disk.remove(file.path)
  await overwrite(disk, file.path, Buffer.from(`${line}\n${crc32(Buffer.from(line)).toString(16).padStart(8, '0')}\n`))
  await expectRejected(disk, file.path, () => file.read(), code)
})

test('a vote in a later format is rejected, instead of being replaced by an earlier vote', async () => {
  const disk = new SimulatedFileSystem()
  await withLog(disk, async (log) => {
    for (const term of [1, 2]) await log.append(write({ hardState: hardState(term, NODE_A) }))
  })
  const path = disk.paths().find((name) => name.endsWith('vote'))
  const slot = Buffer.from(disk.content(path).subarray(0, 48))
  slot[4]++
  slot.writeUInt32LE(crc32(slot.subarray(0, 44)), 44)
  await overwrite(disk, path, slot)
  await expectRejected(disk, path, () => withLog(disk, contentOf), 'NEWER_FORMAT')
})
