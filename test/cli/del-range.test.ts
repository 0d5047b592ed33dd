// Tests deleting ranges that exceed the limit of one command: batching, progress, and resuming after an interruption.
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest'
import { isInRange } from '../../src/api/ranges.ts'
import { QuorateError } from '../../src/api/errors.ts'
import { ModelCluster } from '../client/model-cluster.ts'
import { run } from './data-harness.ts'
import type { Run, RunOptions } from './data-harness.ts'

/** The same limit as in the state machine. */
const COMMAND_KEYS_MAX = 50_000
const KEYS = 50_001

let cluster: ModelCluster
beforeAll(async () => {
  cluster = await ModelCluster.start()
  await del(['--prefix', 'none'])
})
afterAll(() => cluster[Symbol.asyncDispose]())
beforeEach(async () => {
  const { node } = cluster
  node.entries.clear()
  node.script = (command) => {
    if (command.op !== 'delete-range') return undefined
    const count = [...node.entries.keys()].filter((key) => isInRange(command.range, key)).length
    return count > COMMAND_KEYS_MAX
      ? { kind: 'refused', revision: node.revision, reason: 'range-too-large' }
      : undefined
  }
  await run(['put', 'beside', 'v', '--endpoints', cluster.endpoints.join(',')])
  const entry = node.entries.get('beside')!
  for (let at = 0; at < KEYS; at++) {
    const key = `many/${String(at).padStart(6, '0')}`
    node.entries.set(key, { ...entry, key })
  }
})

const del = (args: readonly string[], options?: RunOptions): Promise<Run> =>
  run(['del', ...args, '--endpoints', cluster.endpoints.join(',')], options)

test('deletes a large range in batches and reports it', async () => {
  const { stdout, stderr, exitCode } = await del(['--prefix', 'many/'])
  expect(exitCode).toBe(0)
  expect(stderr).toBe('too many keys for one revision; deleting them in batches\n')
  expect(stdout.toString()).toMatch(/^50001 keys deleted in 6 batches, the last at revision \d+\n$/)
  expect([...cluster.node.entries.keys()]).toEqual(['beside'])
})

test('shows progress on a terminal, and totals with --json', async () => {
  const { stdout, stderr } = await del(['--from', 'many/', '--json'], { isTTY: true })
  expect(JSON.parse(stdout.toString())).toMatchObject({ deleted: KEYS, parts: 6 })
  expect(stderr).toContain(`\r\u001B[K20000 of ${KEYS} keys deleted`)
})

test('reports the progress of an interrupted delete, and a rerun deletes the rest', async () => {
  const { script } = cluster.node
  let parts = 0
  cluster.node.script = (command) => {
    if (command.op === 'delete-range' && parts++ === 3) return new QuorateError('NO_SPACE', 'The disk is full.')
    return script(command)
  }
  const { stderr, exitCode } = await del(['--prefix', 'many/'])
  expect(exitCode).toBe(6)
  expect(stderr).toMatch(/20000 keys were already deleted\nhint: run the command again to delete the remaining keys\n$/)
  expect(await del(['--prefix', 'many/'])).toMatchObject({ exitCode: 0, stderr: '' })
  expect([...cluster.node.entries.keys()]).toEqual(['beside'])
})
