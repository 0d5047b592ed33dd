// Tests thread reuse between a worker's attempts. It uses the compiled files, because a thread loads its own entry
// point.
/* oxlint-disable unicorn/no-thenable -- transactions of the client say `then` */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { directoryWith } from './temp-directory.ts'

const COMPILED = new URL('../../dist/mapreduce/attempts.js', import.meta.url).href
const never = new AbortController().signal

/** The second task signals that it has started, then waits for permission to finish. */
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

/** Sets up an attempt runner for the job `j`. */
async function working() {
  const { AttemptRunner } = await import(COMPILED)
  const folder = directoryWith({ one: 'one', two: 'two' })
  writeFileSync(join(folder, 'job.mjs'), moduleIn(folder))
  mkdirSync(join(folder, 'work'))
  /** Records which kind of key each attempt writes to the store. */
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
  const attempts = new AttemptRunner({ pool: { id: 'pool', folder, client: { txn: () => txn } }, mirror })
  const job = { id: 'j', record: { module: 'job.mjs', work: 'work', reducers: 1 } }
  const run = (name: string, unwanted: AbortSignal) =>
    attempts.run(
      { job, task: { name, kind: 'map' }, given: { attempt: '1', worker: 'w', revision: 1 } },
      { unwanted, signal: never },
    )
  return { attempts, folder, run, told }
}

test('aborting a finished attempt does not affect the next one in the same thread', async () => {
  const { attempts, folder, run, told } = await working()
  const first = new AbortController()
  await run('one', first.signal)
  const second = run('two', never)
  await expect.poll(() => existsSync(join(folder, 'begun'))).toBe(true)
  first.abort()
  writeFileSync(join(folder, 'go'), '')
  await second
  await attempts.end()
  expect(told).toEqual(['done', 'done'])
})

test("a job's thread is reused for further tasks and terminated when the job ends", async () => {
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
  await expect.poll(() => threads[0].threadId).toBe(-1)
  await attempts.end()
})
