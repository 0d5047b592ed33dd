// Tests deleting ranges that exceed the limit of one command: batching, progress, and resuming after an interruption.
import { afterEach, beforeEach, expect, test } from 'vitest'
import { QuorateError } from '../../src/api/errors.ts'
import { ModelCluster } from '../client/model-cluster.ts'
import { KV_LIMITS } from '../../src/kv/limits.ts'
import { put } from '../kv/replica.ts'
import { run, type Run, type RunOptions } from './data-harness.ts'

const KEYS_PER_TXN = 125
/** One more key than the CLI deletes in a batch. */
const TWO_BATCHES = 1_001
const TOO_LARGE = { kind: 'refused', revision: 1, reason: 'range-too-large' } as const

let cluster: ModelCluster
beforeEach(async () => {
  cluster = await ModelCluster.start()
})
afterEach(() => cluster[Symbol.asyncDispose]())

async function fill(count: number): Promise<void> {
  const puts = Array.from({ length: count }, (_, at) => put(`many/${String(at).padStart(6, '0')}`, 'v'))
  const applied = [cluster.node.apply(put('beside', 'v'))]
  for (let at = 0; at < count; at += KEYS_PER_TXN)
    applied.push(
      cluster.node.apply({ op: 'txn', compares: [], success: puts.slice(at, at + KEYS_PER_TXN), failure: [] }),
    )
  await Promise.all(applied)
}

/** Scripts the outcomes of the next range deletions. Undefined passes a deletion to the node. */
function script(...outcomes: (typeof TOO_LARGE | QuorateError | undefined)[]): void {
  cluster.node.script = ({ op }) => (op === 'delete-range' ? outcomes.shift() : undefined)
}

const del = (args: readonly string[], options?: RunOptions): Promise<Run> =>
  run(['del', ...args, '--timeout', '60s', '--endpoints', cluster.endpoints.join(',')], options)

test('deletes a large range in batches and reports it', async () => {
  await fill(KV_LIMITS.commandKeysMax + 1)
  const { stdout, stderr, exitCode } = await del(['--prefix', 'many/'])
  expect(exitCode).toBe(0)
  expect(stderr).toBe('too many keys for one revision; deleting them in batches\n')
  expect(stdout.toString()).toMatch(/^50001 keys deleted in 51 batches, the last at revision \d+\n$/)
  expect(await cluster.node.keys()).toEqual(['beside'])
})

test('--batches splits a range that would fit into one command', async () => {
  await fill(TWO_BATCHES)
  const { stdout, stderr } = await del(['--prefix', 'many/', '--batches'])
  expect([stdout.toString(), stderr]).toEqual([expect.stringContaining('1001 keys deleted in 2 batches'), ''])
  expect(await cluster.node.keys()).toEqual(['beside'])
})

test('shows progress on a terminal, and totals with --json', async () => {
  await fill(TWO_BATCHES)
  script(TOO_LARGE)
  const { stdout, stderr } = await del(['--from', 'many/', '--json'], { isTTY: true })
  expect(JSON.parse(stdout.toString())).toMatchObject({ deleted: TWO_BATCHES, parts: 2 })
  expect(stderr).toContain(`\r\u001B[K1000 of ${TWO_BATCHES} keys deleted`)
})

test('reports the progress of an interrupted delete, and a rerun deletes the rest', async () => {
  await fill(TWO_BATCHES)
  script(TOO_LARGE, undefined, new QuorateError('NO_SPACE', 'The disk is full.'))
  const { stderr, exitCode } = await del(['--prefix', 'many/'])
  expect(exitCode).toBe(6)
  expect(stderr).toMatch(/1000 keys were already deleted\nhint: run the command again to delete the remaining keys\n$/)
  expect(await del(['--prefix', 'many/'])).toMatchObject({ exitCode: 0, stderr: '' })
  expect(await cluster.node.keys()).toEqual(['beside'])
})

test.each([
  ['at once', 3, []],
  ['in batches', TWO_BATCHES, [TOO_LARGE]],
])('--all deletes everything %s', async (_, count, outcomes) => {
  await fill(count)
  script(...outcomes)
  const { exitCode } = await del(['--all'])
  expect([exitCode, await cluster.node.keys()]).toEqual([0, []])
})

test.each(['get', 'del'])('%s of a missing key that looks like a prefix suggests --prefix', async (command) => {
  await fill(1)
  const stderrFor = async (key) => (await run([command, key, '--endpoints', cluster.endpoints.join(',')])).stderr
  for (const key of ['many/', 'many/*'])
    expect(await stderrFor(key)).toContain(`quorate ${command} --prefix many/ --endpoints `)
  for (const key of ['many', '*']) expect(await stderrFor(key)).not.toContain('--prefix')
  expect(await cluster.node.keys()).toHaveLength(2)
})
