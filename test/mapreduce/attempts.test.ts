// The attempts of a worker share threads, one after the other. The compiled files are used: a thread loads its own.
/* oxlint-disable unicorn/no-thenable -- transactions of the client say `then` */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { folderWith } from './folder.ts'

const COMPILED = new URL('../../dist/mapreduce/attempts.js', import.meta.url).href
const never = new AbortController().signal

/** The second task says that it has begun, and ends when it may. */
const moduleIn = (folder: string) => `
import { existsSync, writeFileSync } from 'node:fs'
export function* map(_, text) {
  if (text === 'two') {
    writeFileSync('${folder}/begun', '')
    while (!existsSync('${folder}/go'));
  }
  yield [text, 1]
}
export const reduce = (_, values) => [...values].length
`

/** The attempts of a worker with the job `j`. */
async function working() {
  const { Attempts } = await import(COMPILED)
  const folder = folderWith({ one: 'one', two: 'two' })
  writeFileSync(join(folder, 'job.mjs'), moduleIn(folder))
  mkdirSync(join(folder, 'work'))
  /** What the store is told of each attempt: a key in its room. */
  const told: string[] = []
  const txn = {
    if: () => txn,
    else: () => txn,
    then(...steps: readonly { readonly operation: { readonly key: string } }[]) {
      told.push(steps[0]!.operation.key.split('/').at(4)!)
      return txn
    },
    commit: async () => ({ succeeded: true, results: [] }),
  }
  const mirror = { get: (key: string) => ({ json: () => [[key.split('/').at(-1), 0, 3]] }) }
  const attempts = new Attempts({ pool: { id: 'pool', folder, client: { txn: () => txn } }, mirror })
  const job = { id: 'j', record: { module: 'job.mjs', work: 'work', reducers: 1 } }
  const run = (name: string, unwanted: AbortSignal) =>
    attempts.run(
      { job, task: { name, kind: 'map' }, given: { attempt: '1', worker: 'w', revision: 1 } },
      { unwanted, signal: never },
    )
  return { attempts, folder, run, told }
}

test('an attempt that has ended does not end the next one in its thread', async () => {
  const { attempts, folder, run, told } = await working()
  const first = new AbortController()
  await run('one', first.signal)
  const second = run('two', never)
  await expect.poll(() => existsSync(join(folder, 'begun')), { timeout: 20_000 }).toBe(true)
  first.abort()
  writeFileSync(join(folder, 'go'), '')
  await second
  await attempts.end()
  expect(told).toEqual(['done', 'done'])
})

test('the thread of a job waits for more tasks, and ends with the job', async () => {
  const { attempts, run } = await working()
  const threads = []
  const note = (thread) => void threads.push(thread)
  process.on('worker', note)
  onTestFinished(() => void process.off('worker', note))
  await run('one', never)
  attempts.keep(new Set(['j']))
  await run('one', never)
  expect(threads).toHaveLength(1)
  attempts.keep(new Set(['another']))
  await expect.poll(() => threads[0].threadId, { timeout: 20_000 }).toBe(-1)
  await attempts.end()
})
