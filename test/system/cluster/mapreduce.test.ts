// Tests jobs whose processes are killed: a worker in the middle of a task that is also the master, the command that
// started the job, and a worker whose outputs are lost with it.
import { spawn } from 'node:child_process'
import { copyFileSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { Client } from '../../../src/client/index.ts'
import { AttemptRunner } from '../../../src/mapreduce/attempts.ts'
import { namesOf } from '../../../src/mapreduce/pool.ts'
import { PoolState } from '../../../src/mapreduce/pool-state.ts'
import { directoryWith } from '../../mapreduce/temp-directory.ts'
import { BIN, LOCAL, RealCluster, until } from '../../support/real-cluster.ts'

let cluster
let client
beforeAll(async () => {
  cluster = await RealCluster.create({ nodes: 1, bin: LOCAL })
  await cluster.nodes[0].start().ready()
  client = new Client({ endpoints: cluster.urls })
})
afterAll(async () => {
  await client.close()
  await cluster.close()
})

/** The map function is slow enough to be killed. */
const WORDS = `
export async function map(name, text) {
  await new Promise((resolve) => setTimeout(resolve, 300))
  return text.split(/\\s+/).filter((word) => word !== '').map((word) => [word, 1])
}
export const reduce = (word, counts) => [...counts].reduce((sum, count) => sum + count, 0)
`
const BROKEN = `
export const map = (name, text) => text.split('\\n').map((line) => {
  if (line.includes('fox')) throw new Error('a fox')
  return [line, 1]
})
export const reduce = () => 1
`
const FILES = {
  'input/a story.txt': 'the quick\r\nbrown fox\r\njumps over the lazy dog',
  'input/deep/er/marked.txt': '\uFEFFthe end\n',
  'input/empty.txt': '',
  'input/many lines.txt': Array.from({ length: 200 }, (_, at) => `the ${at % 10} é\n`).join(''),
}

function start(folder, ...args) {
  const env = { ...process.env, QUORATE_ENDPOINTS: cluster.urls.join() }
  const child = spawn(process.execPath, [BIN, ...args], { cwd: folder, env })
  const ended = new Promise((resolve) => child.once('close', (code, signal) => resolve(signal ?? code)))
  const run = { child, ended, output: '' }
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (run.output += text))
  onTestFinished(() => void child.kill('SIGKILL'))
  return run
}

const poolOf = (folder) => `mapreduce/${readFileSync(join(folder, '.quorate-mapreduce'), 'utf8').trim()}/`

async function keysIn(prefix) {
  const keys = []
  for await (const { key } of client.list({ prefix, keysOnly: true })) keys.push(key)
  return keys
}

/** Computes the expected word counts sequentially, as result lines. */
function countPlainly(texts) {
  const counts = new Map()
  for (const word of texts.join(' ').split(/\s+/)) if (word !== '') counts.set(word, (counts.get(word) ?? 0) + 1)
  return [...counts].map(([word, count]) => `${word}\t${count}`).sort(byText)
}

const byText = (a, b) => (a < b ? -1 : 1)
const filesOf = (folder) => readdirSync(folder).sort(byText)

test('each word is counted once, even though the master, its tasks and the command are killed', async () => {
  const folder = directoryWith({ 'words.mjs': WORDS, 'broken.mjs': BROKEN, ...FILES })
  const before = [...filesOf(folder), '.quorate-mapreduce']
  const first = start(folder, 'worker', '--tasks', '2')
  await until('the first worker is ready', () => first.output.includes('ready for 2 tasks'))
  const prefix = poolOf(folder)
  await until('it is the master', async () => {
    const { holder } = await client.lockInfo(`${prefix}master`)
    return holder?.owner.includes(`:${first.child.pid}/`)
  })
  const begin = (module, ...args) => start(folder, 'mapreduce', module, 'input', '--tasks', '0', '--output', ...args)
  const command = begin('words.mjs', 'result', '--split-size', '100', '--reducers', '3')
  await until('it has done a task, and has another one', async () => {
    const keys = await keysIn(prefix)
    return ['/done/', '/given/'].every((room) => keys.some((key) => key.includes(room)))
  })
  first.child.kill('SIGKILL')
  command.child.kill('SIGKILL')
  const second = start(folder, 'worker', '--tasks', '3')
  await until(
    () => `there is a result: ${second.output}`,
    () => filesOf(folder).includes('result'),
  )

  const parts = filesOf(join(folder, 'result')).map((name) => readFileSync(join(folder, 'result', name), 'utf8'))
  expect(parts).toHaveLength(3)
  const lines = parts.flatMap((part) => part.trim().split('\n'))
  expect(lines.sort(byText)).toEqual(countPlainly(Object.values(FILES)))

  // On the same worker: a function that throws, and a job that is cancelled.
  const failing = begin('broken.mjs', 'other', '--attempts', '2')
  expect(await failing.ended).toBe(1)
  expect(failing.output).toMatch(
    /^error: the job failed: map threw at input\/a story.txt, line 2: Error: a fox \(broken.mjs:3\); it was tried 2 times, on \S+ \(pid \d+\)\n$/,
  )
  const cancelled = begin('words.mjs', 'other', '--split-size', '10')
  await until('the job has its folder', () => filesOf(folder).some((name) => name.startsWith('.other.')))
  cancelled.child.kill('SIGINT')
  expect(await cancelled.ended).toBe(130)
  expect(cancelled.output).toBe('error: the job was cancelled\n')
  second.child.kill('SIGINT')
  expect(await second.ended).toBe(0)
  expect(filesOf(folder)).toEqual([...before, 'result'].sort(byText))
  expect(await client.count({ prefix: `${prefix}workers/` })).toBe(0)
})

test('a job finishes although its master, which also runs tasks, has lost the shared directory', async () => {
  const [unmounted, folder] = [directoryWith(), directoryWith({ 'words.mjs': WORDS, 'input/a': 'a b\n'.repeat(3) })]
  const broken = start(unmounted, 'worker', '--tasks', '2')
  await until('the broken worker is the master', async () => {
    return broken.output.includes('ready') && Boolean((await client.lockInfo(`${poolOf(unmounted)}master`)).holder)
  })
  copyFileSync(join(unmounted, '.quorate-mapreduce'), join(folder, '.quorate-mapreduce'))
  const flags = ['--tasks', '1', '--split-size', '4', '--reducers', '1', '--output', 'result']
  const command = start(folder, 'mapreduce', 'words.mjs', 'input', ...flags)
  expect(await command.ended, command.output).toBe(0)
  expect(readFileSync(join(folder, 'result/part-00001'), 'utf8')).toBe('a\t3\nb\t3\n')
})

/** Records each call, and blocks on one input while the file `hold` exists. */
const HELD = `
import { appendFileSync, existsSync } from 'node:fs'
export async function map(name, text) {
  appendFileSync('calls', name + '\\n')
  while (name.endsWith('last.txt') && existsSync('hold')) await new Promise((resolve) => setTimeout(resolve, 20))
  return text.split(/\\s+/).filter((word) => word !== '').map((word) => [word, 1])
}
export const reduce = (word, counts) => [...counts].reduce((sum, count) => sum + count, 0)
`

/** Starts a job with 41 map tasks, and resolves when all but the blocked one are done. */
async function startHeld(folder, workers) {
  for (const worker of workers) await until('the worker is ready', () => worker.output.includes('ready for 1 task'))
  const sizes = ['--split-size', '12', '--reducers', '1']
  const command = start(folder, 'mapreduce', 'words.mjs', 'input', '--tasks', '0', '--output', 'result', ...sizes)
  await until(
    () => `all other map tasks are done: ${[...workers, command].map(({ output }) => output).join('')}`,
    async () => (await keysIn(poolOf(folder))).filter((key) => key.includes('/done/map-')).length === 40,
  )
  return command
}

/** Counts the calls of the function with this input. */
const callsOf = (folder, input) =>
  readFileSync(join(folder, 'calls'), 'utf8')
    .split('\n')
    .filter((name) => name === input).length
const workIn = (folder) =>
  join(
    folder,
    filesOf(folder).find((name) => name.startsWith('.result.')),
  )
const empty = (folder) => {
  for (const name of readdirSync(folder)) rmSync(join(folder, name), { recursive: true })
}
const INPUTS = {
  ...Object.fromEntries(Array.from({ length: 40 }, (_, at) => [`input/${at}.txt`, `all ${at} of ${at % 7}\n`])),
  'input/last.txt': 'the last',
}

async function expectResult(folder, command) {
  expect(await command.ended, command.output).toBe(0)
  const text = readFileSync(join(folder, 'result', 'part-00001'), 'utf8')
  expect(text).toBe(`${countPlainly(Object.values(INPUTS)).join('\n')}\n`)
}

test('any number of map outputs lost with their worker are recomputed', async () => {
  const folder = directoryWith({ 'words.mjs': HELD, hold: '', ...INPUTS })
  const first = start(folder, 'worker', '--tasks', '1')
  const command = await startHeld(folder, [first])
  first.child.kill('SIGKILL')
  empty(workIn(folder))
  rmSync(join(folder, 'hold'))
  start(folder, 'worker', '--tasks', '2')
  await expectResult(folder, command)
  const done = Object.keys(INPUTS).filter((input) => input !== 'input/last.txt')
  expect(done.filter((input) => callsOf(folder, input) < 2)).toEqual([])
})

test('worker-local map outputs are fetched, and recomputed if their worker is lost', async () => {
  const folder = directoryWith({ 'words.mjs': HELD, hold: '', ...INPUTS })
  const machines = ['a', 'b', 'c'].map(() => directoryWith())
  const workers = machines.map((machine) =>
    start(folder, 'worker', '--tasks', '1', '--local-dir', machine, '--listen', '127.0.0.1:0'),
  )
  /** Returns the inputs whose map outputs are on this machine. Tasks are ordered by input name. */
  const inputsOn = (machine) =>
    readdirSync(machine, { recursive: true }).flatMap((name) => {
      const [, number] = /map-(\d+)/.exec(name) ?? []
      return number === undefined ? [] : [Object.keys(INPUTS).sort()[Number(number)]]
    })
  const command = await startHeld(folder, workers)
  expect(readdirSync(workIn(folder))).toEqual([])
  const inputs = machines.map(inputsOn)
  expect(new Set(inputs.flat()).size).toBeGreaterThanOrEqual(40)
  // One worker is killed and loses its disk, and another silently loses its files.
  const [whole, killed, robbed] = [0, 1, 2].sort((a, b) => inputs[b].length - inputs[a].length)
  workers[killed].child.kill('SIGKILL')
  empty(machines[killed])
  for (const job of readdirSync(machines[robbed])) empty(join(machines[robbed], job))
  rmSync(join(folder, 'hold'))
  await expectResult(folder, command)
  expect(inputs[whole].some((input) => callsOf(folder, input) === 1)).toBe(true)
  expect([...inputs[killed], ...inputs[robbed]].filter((input) => callsOf(folder, input) < 2)).toEqual([])
  await until('the files of the job are removed', () => machines.every((machine) => readdirSync(machine).length === 0))
  for (const at of [robbed, whole]) {
    workers[at].child.kill('SIGINT')
    expect(await workers[at].ended).toBe(0)
  }
})

test('workers that cannot reach each other do not block a job', async () => {
  const folder = directoryWith({ 'words.mjs': WORDS, ...FILES })
  const workers = []
  for (let number = 0; number < 2; number++) {
    // Takes over the worker's address, to simulate a firewall.
    const wall = createServer((socket) => socket.destroy())
    await new Promise((resolve) => wall.listen(0, '127.0.0.1', resolve))
    onTestFinished(() => new Promise((resolve) => wall.close(resolve)))
    const addresses = ['--listen', '127.0.0.1:0', '--advertise', `http://127.0.0.1:${wall.address().port}`]
    workers.push(start(folder, 'worker', '--tasks', '1', '--local-dir', directoryWith(), ...addresses))
  }
  for (const worker of workers) await until('the worker is ready', () => worker.output.includes('ready for 1 task'))
  const sizes = ['--split-size', '300', '--reducers', '1']
  const command = start(folder, 'mapreduce', 'words.mjs', 'input', '--tasks', '0', '--output', 'result', ...sizes)
  expect(await command.ended, command.output).toBe(0)
  const text = readFileSync(join(folder, 'result', 'part-00001'), 'utf8')
  expect(text).toBe(`${countPlainly(Object.values(FILES)).join('\n')}\n`)
})

/** A task assigned to an in-process worker, as the store and a mirror show it. */
async function givenTask(id, name, files = {}) {
  const pool = { client, folder: directoryWith(files), id }
  const names = namesOf(pool)
  const record = { phase: 'running', module: 'words.mjs', out: 'o', work: '', maps: 1, reducers: 1 }
  await client.putJson(names.job('j'), record)
  await client.putJson(names.pieces('j', 'map-00000'), [['last.txt', 0, 1]])
  await client.add(names.tries('j', name), 1)
  await client.putJson(names.given('j', name, 'worker'), { attempt: '1-1' })
  const mirror = client.mirror(names.prefix)
  onTestFinished(() => mirror.close())
  await mirror.ready
  const state = new PoolState(pool)
  state.follow(mirror, () => {})
  const job = state.jobs.get('j')
  const task = job.tasks.get(name)
  return { pool, mirror, state, attempt: { job, task, given: task.given.get('worker') } }
}

async function expectWaiting(pool, name) {
  const names = namesOf(pool)
  expect((await keysIn(names.below('j'))).sort(byText)).toEqual([
    names.pieces('j', 'map-00000'),
    names.tries('j', name),
  ])
  expect((await client.get(names.tries('j', name))).text()).toBe('0')
}

test('a reduce task whose input is lost while it is assigned is requeued without counting an attempt', async () => {
  const { pool, mirror, state, attempt } = await givenTask('input-lost', 'reduce-00000')
  const { signal } = new AbortController()
  await new AttemptRunner({ pool, mirror, state }).run(attempt, { unwanted: signal, signal })
  await expectWaiting(pool, 'reduce-00000')
})

test('an attempt that is cancelled because another was faster is not a failure', async () => {
  const files = { 'words.mjs': HELD.replaceAll("'hold'", "name + '.hold'").replace("'calls'", 'name') }
  const folder = directoryWith({ 'last.txt': 'a', 'last.txt.hold': '' })
  const { pool, mirror, state, attempt } = await givenTask('ended', 'map-00000', files)
  await client.putJson(namesOf(pool).pieces('j', 'map-00000'), [[join(folder, 'last.txt'), 0, 1]])
  // Uses the build, because worker threads run without the test loader.
  const { AttemptRunner: Compiled } = await import(new URL('../../../dist/mapreduce/attempts.js', import.meta.url).href)
  const unwanted = new AbortController()
  const { signal } = new AbortController()
  await until('the mirror has the input', () =>
    mirror.get(namesOf(pool).pieces('j', 'map-00000')).text().includes(folder),
  )
  const attempts = new Compiled({ pool, mirror, state })
  const ended = attempts.run(attempt, { unwanted: unwanted.signal, signal })
  await until('the function waits', () => readFileSync(join(folder, 'last.txt'), 'utf8') !== 'a')
  unwanted.abort()
  await ended
  await expectWaiting(pool, 'map-00000')
})
