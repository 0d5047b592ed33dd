// Tests worker-local map outputs: authorization, what is transferred, and how a reducer handles failures.
import { mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { request } from 'undici'
import { expect, onTestFinished, test } from 'vitest'
import { fetchOutputs } from '../../src/mapreduce/fetch-outputs.ts'
import { LocalOutputs, prepareLocalDirectory } from '../../src/mapreduce/local-outputs.ts'
import { mergeRuns } from '../../src/mapreduce/merge.ts'
import { taskIoOf } from '../../src/mapreduce/task-io.ts'
import { ownAddress, serveOutputs } from '../../src/mapreduce/output-server.ts'
import { namesOf } from '../../src/mapreduce/pool.ts'
import { PoolState } from '../../src/mapreduce/pool-state.ts'
import { RunFileWriter, runsOf } from '../../src/mapreduce/run-file.ts'
import { directoryWith } from './temp-directory.ts'

const TOKEN = 'a'.repeat(32)
const LOOPBACK = { host: '127.0.0.1', port: 0 }

/** A worker with two runs for each of two reducers. */
async function offer() {
  const folder = directoryWith()
  const jobs = new Map([['job', { record: { phase: 'running', reducers: 2, token: TOKEN } }]])
  const server = await serveOutputs({ jobs }, LOOPBACK)
  onTestFinished(() => server.close())
  const outputs = new LocalOutputs(join(folder, 'quorate-'), `http://127.0.0.1:${server.port}`)
  const path = await outputs.preparePath('job', 'map-00000.1-1')
  const file = new RunFileWriter(path, 2)
  for (const run of [1, 2])
    for (const reducer of [0, 1]) file.add(reducer, [`["key",${run}]\n`, `["r${reducer}",${run}]\n`])
  file.finish()
  server.offer(outputs)
  return { folder, jobs, outputs, path, url: outputs.url }
}

/** A fake server that stands in for a worker. */
async function serve(listener) {
  const server = createServer(listener)
  await new Promise((resolve) => server.listen(LOOPBACK, resolve))
  onTestFinished(() => new Promise((resolve) => server.close(resolve)))
  return `http://127.0.0.1:${server.address().port}`
}

const outputAt = (url, folder, map = 0) => ({
  map,
  url,
  job: 'job',
  name: `map-0000${map}.1-1`,
  path: join(folder, `fetched-${map}`),
})
const how = () => ({ reducer: 1, token: TOKEN, isAlive: () => true, signal: new AbortController().signal })

test('a reducer receives only its partition, as a valid run file', async () => {
  const { url } = await offer()
  const folder = directoryWith()
  const output = outputAt(url, folder)
  expect(await fetchOutputs([output], how())).toEqual([])
  const groups = []
  for (const { key, values } of mergeRuns(runsOf(output.path, 1, 0))) groups.push([key, ...values])
  expect(groups).toEqual([
    ['key', 1, 2],
    ['r1', 1, 2],
  ])
  expect(readFileSync(output.path, 'utf8')).not.toContain('r0')
})

test("a worker without a local directory fetches into the job's directory and cleans up afterwards", async () => {
  const { url } = await offer()
  const folder = directoryWith({ 'work/map-00001.1-1': '' })
  const state = new PoolState({ id: 'pool' })
  const names = namesOf({ id: 'pool' })
  const put = (key, value) => state.apply(key, { revision: 1, json: () => value })
  put(names.job('job'), { phase: 'running', module: 'm', work: 'work', maps: 2, reducers: 2, token: TOKEN })
  put(names.done('job', 'map-00000'), { attempt: '1-1', url })
  put(names.done('job', 'map-00001'), { attempt: '1-1' })
  put(names.given('job', 'reduce-00001', 'worker'), { attempt: '1-2' })
  const job = state.jobs.get('job')
  const task = job.tasks.get('reduce-00001')
  const order = taskIoOf({ pool: { folder, id: 'pool' }, state }, { job, task, given: task.given.get('worker') })
  const { inputs, output } = await order.prepare(new AbortController().signal)
  expect(runsOf(inputs[0], 1)).toHaveLength(2)
  expect(inputs[1]).toBe(join(folder, 'work/map-00001.1-1'))
  expect(output).toBe(join(folder, 'work/reduce-00001.1-2'))
  await order.end()
  expect(readdirSync(join(folder, 'work'))).toEqual(['map-00001.1-1'])
})

test('outputs require the token of a running job, and request paths cannot reach other files', async () => {
  const { url, jobs, path } = await offer()
  const ask = async (target, token = TOKEN) => {
    const { statusCode, body } = await request(`${url}${target}`, { headers: { authorization: `Bearer ${token}` } })
    await body.dump()
    return statusCode
  }
  const good = '/outputs/job/map-00000.1-1/0'
  expect(await ask(good)).toBe(200)
  expect(await ask(good, 'a'.repeat(31))).toBe(403)
  expect(await ask(good, '')).toBe(403)
  expect(await ask('/outputs/other/map-00000.1-1/0')).toBe(403)
  const encoded = encodeURIComponent(path)
  const missing = [encoded, '..%2Fjob%2Fmap-00000.1-1', 'map-00000.1-2', '%2e%2e', '']
  for (const name of missing) expect(await ask(`/outputs/job/${name}/0`), name).toBe(404)
  for (const reducer of ['2', '-1', '0x1', '']) expect(await ask(`/outputs/job/map-00000.1-1/${reducer}`)).toBe(404)
  jobs.get('job').record = { ...jobs.get('job').record, phase: 'done' }
  expect(await ask(good)).toBe(403)
  jobs.clear()
  expect(await ask(good, 'undefined')).toBe(403)
})

test('outputs are reported lost if the worker never had them, lost them, or has exited', async () => {
  const { url, path } = await offer()
  const folder = directoryWith()
  const outputs = [outputAt(url, folder, 0), outputAt(url, folder, 1)]
  expect(await fetchOutputs(outputs, how())).toEqual([1])
  rmSync(path)
  expect(await fetchOutputs(outputs, how())).toEqual([0, 1])
  const silent = await serve(({ socket }) => socket.destroy())
  const asked = []
  const isThere = (there) => !asked.push(there)
  expect(await fetchOutputs([outputAt(silent, folder)], { ...how(), isAlive: isThere })).toEqual([0])
  expect(asked).toHaveLength(1)
})

test('a truncated response is retried', async () => {
  const { path } = await offer()
  const whole = readFileSync(path)
  let answers = 0
  const url = await serve((_, response) => {
    answers++
    response.writeHead(200, { 'content-length': whole.length })
    if (answers === 1) response.write(whole.subarray(0, 9), () => response.destroy())
    else response.end(whole)
  })
  const output = outputAt(url, directoryWith())
  expect(await fetchOutputs([output], how())).toEqual([])
  expect(readFileSync(output.path).equals(whole)).toBe(true)
  expect(answers).toBe(2)
})

test('a local write failure is not blamed on the remote worker', async () => {
  const { url } = await offer()
  const path = directoryWith()
  await expect(fetchOutputs([{ ...outputAt(url, ''), path }], how())).rejects.toThrow(
    `${path} cannot be written: EISDIR`,
  )
})

/** A fake store in which a job's id is its phase. */
const get = async (key) => {
  const phase = key.split('/').at(-1)
  return phase === 'gone' ? undefined : { json: () => ({ phase }) }
}

test('outputs are removed when their job ends, and a new worker removes those of killed workers', async () => {
  const { folder, outputs } = await offer()
  await outputs.preparePath('second', 'map-00000.1-1')
  await outputs.keep(new Set(['second']))
  expect(readdirSync(folder)).toEqual(['quorate-second'])
  await outputs.close()
  expect(readdirSync(folder)).toEqual([])

  for (const job of ['running', 'done', 'gone']) mkdirSync(join(folder, `quorate-pool-${job}`))
  mkdirSync(join(folder, 'quorate-other-gone'))
  const prefix = await prepareLocalDirectory({ client: { get }, id: 'pool' }, folder)
  expect(prefix).toBe(join(folder, 'quorate-pool-'))
  expect(readdirSync(folder).sort()).toEqual(['quorate-other-gone', 'quorate-pool-running'])
  await expect(
    prepareLocalDirectory({ client: { get }, id: 'pool' }, join(directoryWith({ file: '' }), 'file', 'below')),
  ).rejects.toThrow('the local directory cannot be used: ENOTDIR')
})

const address = (text, family = 'IPv4', internal = false) => ({ address: text, family, internal })

test('a worker advertises its first externally reachable address', () => {
  const lo = [address('127.0.0.1', 'IPv4', true)]
  const wired = [address('fe80::1', 'IPv6'), address('2001:db8::5', 'IPv6')]
  expect(ownAddress({ lo, wired, wireless: [address('169.254.1.1'), address('10.0.0.5')] })).toBe('10.0.0.5')
  expect(ownAddress({ lo, wired })).toBe('2001:db8::5')
  expect(ownAddress({ lo })).toBe('127.0.0.1')
})
