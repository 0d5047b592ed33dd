// Tests that `quorate export` produces a complete file or none, even if connections fail.
import {
  chmodSync,
  chownSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest'
import { ModelCluster } from '../client/model-cluster.ts'
import { run } from './data-harness.ts'

let cluster
let directory
let client
beforeAll(async () => {
  cluster = await ModelCluster.start()
  // A constant remaining time makes two listings comparable.
  cluster.node.leaseTtlMs = () => 60_000
  client = cluster.client({ sessions: false })
  directory = mkdtempSync(join(tmpdir(), 'quorate-export-'))
  await client.put('config/color', 'dark')
  await client.putJson('config/app', { port: 8080 })
  await client.put(Uint8Array.of(0xff, 0x00), Uint8Array.of(0xfe), { ttlMs: 3_600_000 })
  await client.put('empty', '')
})
afterAll(async () => {
  await client.close()
  await cluster[Symbol.asyncDispose]()
  rmSync(directory, { recursive: true })
})
beforeEach(() => {
  cluster.node.failure = undefined
  cluster.node.failAtPage = undefined
})

function exported(args, options = {}) {
  // A failing stream is retried until the timeout.
  const timeout = cluster.node.failAtPage === undefined ? '30s' : '500ms'
  return run(['export', ...args, '--timeout', timeout, '--endpoints', cluster.endpoints.join(',')], options)
}
const linesOf = (text) =>
  text
    .toString()
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line))

describe('an export', () => {
  test('has entries in the format of the HTTP API, and a trailer with their count', async () => {
    const { stdout, stderr, exitCode } = await exported([])
    expect({ stderr, exitCode }).toEqual({ stderr: '', exitCode: 0 })
    const response = await fetch(`${cluster.endpoints[0]}/v1/kv`, { headers: { accept: 'application/x-ndjson' } })
    const entries = linesOf(await response.text())
    // An export omits change metadata.
    for (const entry of entries) delete entry.modifiedAt
    expect(linesOf(stdout)).toEqual([...entries, { end: true, count: 4, revision: cluster.node.revision }])
    expect(stdout.toString()).toMatch(
      /^{"key":"config\/app","value":"{\\"port\\":8080}","contentType":"application\/json",/,
    )
  })

  test('can select a range and a revision', async () => {
    expect(linesOf((await exported(['--prefix', 'config/'])).stdout)).toHaveLength(3)
    expect(linesOf((await exported(['--from', 'config/b', '--to', 'd'])).stdout)).toHaveLength(2)
    expect(linesOf((await exported(['--revision', '2'])).stdout)).toMatchObject([
      { key: 'config/color' },
      { end: true, count: 1, revision: 2 },
    ])
    expect(linesOf((await exported(['--prefix', '_wA', '--key64'])).stdout)).toMatchObject([
      { key64: '_wA', value64: '_g' },
      { end: true, count: 1 },
    ])
    expect(linesOf((await exported(['--prefix', 'nothing'])).stdout)).toMatchObject([{ end: true, count: 0 }])
    expect(await exported(['--revision', '9999'])).toMatchObject({
      exitCode: 2,
      stderr: expect.stringMatching(/future/),
    })
  })

  test('has no trailer if it fails midway', async () => {
    cluster.node.failAtPage = 1
    const { stdout, stderr, exitCode } = await exported([])
    expect(exitCode).toBe(5)
    expect(stderr).toMatch(/^error: scan failed/)
    expect(stdout.toString()).not.toContain('"end"')
  })

  test('fails if its output is closed, because the reader has incomplete data', async () => {
    const gone = {
      write: (_, done) => void done(Object.assign(new Error('write EPIPE'), { code: 'EPIPE' })),
      on: () => {},
      off: () => {},
    }
    expect(await exported([], { stdout: gone })).toMatchObject({
      exitCode: 1,
      stderr: expect.stringMatching(/output was closed/),
    })
  })
})

describe('an export to a file', () => {
  test('is readable only by its owner, unless it replaces a file with other permissions', async () => {
    const file = join(directory, 'private.jsonl')
    onTestFinished(() => rmSync(file))
    await exported(['--output', file])
    expect(statSync(file).mode & 0o777).toBe(0o600)
    chmodSync(file, 0o666)
    if (process.getuid() === 0) chownSync(file, 65534, 65534)
    const { uid, gid } = statSync(file)
    await exported(['--output', file])
    expect(statSync(file).mode & 0o777).toBe(0o666)
    expect(statSync(file)).toMatchObject({ uid, gid })
  })

  test('replaces the file on completion and reports the count', async () => {
    const [file, link] = [join(directory, 'all.jsonl'), join(directory, 'link')]
    writeFileSync(file, 'older', { mode: 0o600 })
    symlinkSync(file, link)
    const { stdout, exitCode } = await exported(['--output', link])
    expect({ stdout: stdout.toString(), exitCode }).toEqual({
      stdout: `4 keys exported at revision ${cluster.node.revision}\n`,
      exitCode: 0,
    })
    expect(linesOf(readFileSync(file))).toHaveLength(5)
    expect(statSync(file).mode & 0o777).toBe(0o600)
    const json = await exported(['--output', file, '--json', '--prefix', 'empty'])
    expect(linesOf(json.stdout)).toEqual([{ count: 1, revision: cluster.node.revision }])
    expect(readdirSync(directory).toSorted()).toEqual(['all.jsonl', 'link'])
  })

  test('leaves the file unchanged and no temporary file after a failure', async () => {
    const file = join(directory, 'kept.jsonl')
    writeFileSync(file, 'older')
    const before = readdirSync(directory)
    cluster.node.failAtPage = 1
    expect(await exported(['--output', file])).toMatchObject({ exitCode: 5 })
    expect(readFileSync(file, 'utf8')).toBe('older')
    expect(readdirSync(directory)).toEqual(before)
  })

  test('removes the temporary file after a signal', async () => {
    const before = readdirSync(directory)
    const file = join(directory, 'interrupted.jsonl')
    const interrupted = await exported(['--output', file], {
      onReady: (interrupt) => queueMicrotask(() => interrupt('SIGTERM')),
    })
    expect(interrupted).toMatchObject({ exitCode: 143, stderr: expect.stringMatching(/interrupted after 0 keys/) })
    expect(readdirSync(directory)).toEqual(before)
  })

  test('fails if the file cannot be created', async () => {
    expect(await exported(['--output', directory])).toMatchObject({
      exitCode: 1,
      stderr: expect.stringMatching(/is not a regular file; redirect the output with > instead/),
    })
    expect(await exported(['--output', join(directory, 'no', 'file')])).toMatchObject({
      exitCode: 1,
      stderr: expect.stringMatching(/cannot be written: ENOENT/),
    })
  })
})
