// Setting aside the contents of a data directory, so that its node can rejoin as a new member.
import { existsSync, readdirSync } from 'node:fs'
import { expect, onTestFinished, test, vi } from 'vitest'
import { openDataDirectory } from '../../src/storage/data-directory.ts'
import { inspectDirectory, retireDirectory } from '../../src/storage/directory-state.ts'
import { nodeFileSystem } from '../../src/storage/node-file-system.ts'
import { identity, silent, temporaryDirectory } from './support.ts'

test.each(['identity', 'groups', 'incarnations', 'starts'])(
  'the next start completes a move that failed at %s',
  async (name) => {
    const temporary = temporaryDirectory()
    onTestFinished(() => temporary.remove())
    const { path } = temporary
    const run = async () => (await openDataDirectory({ path, identity, ballastBytes: 0, logger: silent })).close()
    await run()
    const first = await retireDirectory(path)
    await run()
    const rename = nodeFileSystem.rename.bind(nodeFileSystem)
    {
      using failing = vi.spyOn(nodeFileSystem, 'rename')
      failing.mockImplementation((from, to) =>
        from.endsWith(name) ? Promise.reject(new Error('EIO')) : rename(from, to),
      )
      await expect(retireDirectory(path)).rejects.toThrow('EIO')
    }
    expect(await inspectDirectory(path)).toEqual({ kind: 'new' })
    await run()
    expect(readdirSync(`${path}/retired-2`)).toEqual(readdirSync(first))
    expect([existsSync(`${path}/identity`), existsSync(`${path}/retiring`)]).toEqual([true, false])
  },
)
