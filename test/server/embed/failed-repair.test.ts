// An application must learn that its node has stopped with files that it could not repair.
import { writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { startNode } from '../../../src/index.ts'
import { directoryWith } from '../../mapreduce/temp-directory.ts'
import { silent as logger } from '../../storage/support.ts'

test.each(['main', 'worker'])('close rejects in the %s thread, and releases the directory', async (thread) => {
  const options = { dataDir: directoryWith(), listen: '127.0.0.1:0', thread, logger }
  const node = await startNode(options)
  await node.client({ timeoutMs: 60_000 }).put('a', '1')
  // These files take the place of the next copies and rewrites.
  for (let number = 2; number < 20; number++) writeFileSync(`${options.dataDir}/groups/0/state/${number}`, '')
  const backup = await fetch(`http://127.0.0.1:${node.httpAddress.port}/v1/backup?timeout=60s`)
  expect(await backup.text()).toContain('files are damaged')
  await expect(node.close()).rejects.toThrow('might need another member or a backup')
  await (await startNode(options)).close()
})
