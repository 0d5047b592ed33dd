// Tests that `quorate backup FILE` keeps an existing file until the new one is complete.
import { existsSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { writeBackup } from '../../src/backup/format/frames.ts'
import { preambleOf } from '../../src/backup/format/preamble.ts'
import { temporaryDirectory } from '../backup/schedule/test-source.ts'
import { ScriptedCluster } from '../support/scripted-node.ts'
import { run } from './data-harness.ts'

async function bytesOfBackup() {
  const parts = (async function* () {
    yield { kind: 'state', payload: Buffer.alloc(100_000, 1) }
  })()
  const chunks = []
  for await (const chunk of writeBackup(preambleOf({ keys: 1, revision: 2 }), parts, undefined)) chunks.push(chunk)
  return Buffer.concat(chunks)
}

async function backupOf(bytes, prepare = () => {}) {
  const cluster = await ScriptedCluster.start(['n1'])
  onTestFinished(() => cluster[Symbol.asyncDispose]())
  cluster.script((_, response) => response.writeHead(200).end(bytes))
  const file = join(temporaryDirectory(), 'today.backup')
  writeFileSync(file, 'earlier')
  prepare(file)
  const { exitCode, stderr } = await run(['backup', file, '--endpoints', cluster.endpoints[0]])
  const names = readdirSync(join(file, '..'))
  return { exitCode, stderr, names, content: readFileSync(file) }
}

it('replaces the existing file with a complete backup', async () => {
  const bytes = await bytesOfBackup()
  const { exitCode, names, content } = await backupOf(bytes)
  expect([exitCode, names, content.equals(bytes)]).toEqual([0, ['today.backup'], true])
})

it('leaves only the existing file if the response is truncated', async () => {
  const { exitCode, names, content } = await backupOf((await bytesOfBackup()).subarray(0, -10))
  expect([exitCode, names, content.toString()]).toEqual([1, ['today.backup'], 'earlier'])
})

it.runIf(existsSync('/dev/full'))('leaves only the existing file if the disk is full', async () => {
  const full = await backupOf(await bytesOfBackup(), (file) => symlinkSync('/dev/full', `${file}.partial`))
  expect(full).toMatchObject({ exitCode: 1, names: ['today.backup'], stderr: expect.stringContaining('ENOSPC') })
  expect(full.content.toString()).toBe('earlier')
})
