// A disk that becomes full can accept a part of a write without an error.
import fs from 'node:fs'
import { expect, onTestFinished, test, vi } from 'vitest'

import { nodeFileSystem } from '../../src/storage/node-file-system.ts'
import { temporaryDirectory } from './support.ts'

test('a write of which the system accepts only a part fails', async () => {
  const directory = temporaryDirectory()
  onTestFinished(() => directory.remove())
  const handle = await nodeFileSystem.open(`${directory.path}/log`, { mode: 'create', isDurable: true })
  const { write } = fs
  vi.spyOn(fs, 'write').mockImplementationOnce((fd, bytes, offset, length, position, done) =>
    write(fd, bytes, offset, length - 1, position, done),
  )
  await expect(handle.write(Buffer.from('entry'), 0)).rejects.toMatchObject({ code: 'SHORT_WRITE' })
  await handle.close()
})
