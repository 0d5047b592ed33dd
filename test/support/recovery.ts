// Recovers from data directories as an operator would: runs `quorate recover`, runs the command that it prints, and
// starts the new node.
import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'vitest'
import { startNode } from '../../src/index.ts'
import { recordHash, rowHash } from '../../src/kv/digest.ts'
import { nodeFileSystem } from '../../src/storage/node-file-system.ts'
import { LEVELDB_DEFAULTS } from '../../src/storage/state-db/disk/leveldb-options.ts'
import { LevelDbStore } from '../../src/storage/state-db/disk/leveldb-store.ts'
import { verifyStored } from '../../src/storage/state-db/verify.ts'
import { run } from '../cli/data-harness.ts'
import { silent } from '../storage/support.ts'

export const SMALL_FILES = { 'ballast-size': '0', 'log-segment-size': '4MiB' }

/** Starts a single node, checks that it accepts a write, and returns the keys that it had before. */
export async function servedBy(dataDir: string, name = 'n1'): Promise<Record<string, string>> {
  await using node = await startNode({ dataDir, name, logger: silent, settings: SMALL_FILES })
  const client = node.client({ timeoutMs: 60_000 })
  const data: Record<string, string> = {}
  for await (const entry of client.list({ prefix: '' })) data[String(entry.key)] = entry.text()
  await client.put('probe', '')
  return data
}

/** `data` is what the restored node serves. It is undefined if `recover` points to the backups instead. */
export async function recoverFrom(...paths: string[]): Promise<{ output: string; data?: Record<string, string> }> {
  const { exitCode, stdout, stderr } = await run(['recover', ...paths])
  const command = /^ {2}quorate (restore .*)/m.exec(String(stdout))?.[1]
  if (command === undefined) {
    expect([exitCode, stderr]).toEqual([1, expect.stringContaining('backups.md#restore')])
    return { output: stderr }
  }
  const dataDir = fs.mkdtempSync(join(tmpdir(), 'quorate-recovered-'))
  try {
    const words = execFileSync('sh', ['-c', `printf '%s\\n' ${command}`], { encoding: 'utf8' })
      .trim()
      .split('\n')
    const restored = await run(words.map((word) => (word === 'NEW' ? dataDir : word)))
    expect(restored.exitCode, restored.stderr).toBeUndefined()
    // The node would find any remaining damage only later, while it removes the history.
    const store = new LevelDbStore(join(dataDir, 'groups/0/state'), nodeFileSystem, LEVELDB_DEFAULTS)
    for (const state of await store.list())
      await verifyStored(store, state, dataDir, { recordDigest: recordHash, rowDigest: rowHash })
    return { output: String(stdout), data: await servedBy(dataDir, words[words.indexOf('--name') + 1]) }
  } finally {
    fs.rmSync(dataDir, { recursive: true })
  }
}
