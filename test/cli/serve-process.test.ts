// Tests the output, exit codes and restarts of `quorate serve` as a process.
import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it, onTestFinished } from 'vitest'
import { commandLine, freeBasePort, quorate, type RunningCli } from './process-harness.ts'
import { skipUnlessLinux } from '../support/systems.ts'

let directory = ''
let running: RunningCli | undefined
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'quorate-serve-'))
})
afterEach(() => {
  running?.child.kill('SIGKILL')
  rmSync(directory, { recursive: true, force: true })
})

const serve = (...more: readonly string[]): RunningCli =>
  (running = quorate([
    'serve',
    '--name=n1',
    `--data-dir=${directory}/n1`,
    '--listen=127.0.0.1:0',
    '--peer-listen=127.0.0.1:0',
    '--initial-cluster=n1=127.0.0.1:7701',
    ...more,
  ]))

const START_LINE = /n1 \(pid \d+\) serves (http:\/\/127\.0\.0\.1:\d+), peers on 127\.0\.0\.1:\d+/

it('a node keeps its data across SIGTERM and SIGKILL, and exits with 0 on SIGTERM', async () => {
  const first = serve()
  const [, url] = await first.until(START_LINE)
  const put = await fetch(`${url}/v1/kv/greeting`, { method: 'PUT', body: 'hello' })
  expect(put.status).toBe(201)
  first.child.kill('SIGTERM')
  expect(await first.exitCode).toBe(0)
  for (const line of first.output().trim().split('\n')) {
    expect(JSON.parse(line)).toMatchObject({ node: 'n1', msg: expect.any(String) as string })
  }

  const second = serve()
  const [, again] = await second.until(START_LINE)
  expect(await (await fetch(`${again}/v1/kv/greeting`)).text()).toBe('hello')
  second.child.kill('SIGKILL')
  await second.exitCode

  const third = serve()
  const [, last] = await third.until(START_LINE)
  expect(await (await fetch(`${last}/v1/kv/greeting`)).text()).toBe('hello')
  third.child.kill('SIGINT')
  expect(await third.exitCode).toBe(0)
})

it('an invalid configuration exits with 2 and one line per error', async () => {
  const { exitCode, output } = quorate(['serve', '--listen', 'here'], { QUORATE_CACHE_SIZE: '64MB' })
  expect(await exitCode).toBe(2)
  expect(output()).toMatch(/^error: QUORATE_CACHE_SIZE must be .*, not "64MB"$/m)
})

it('a second process on the same data directory exits with 1', async () => {
  const first = serve()
  await first.until(START_LINE)
  const second = quorate([
    'serve',
    '--name=n1',
    `--data-dir=${directory}/n1`,
    '--listen=127.0.0.1:0',
    '--peer-listen=127.0.0.1:0',
    '--initial-cluster=n1=127.0.0.1:7701',
  ])
  expect(await second.exitCode).toBe(1)
  expect(second.output()).toMatch(/n1 cannot start: .*(in use|another process|locked)/)
})

it('a node whose log output is on a full disk still serves and shuts down', async (context) => {
  skipUnlessLinux(context)
  const port = await freeBasePort(1)
  const flags = [
    '--name=n1',
    `--data-dir=${directory}/n1`,
    '--initial-cluster=n1=127.0.0.1:7701',
    '--peer-listen=127.0.0.1:0',
  ]
  const line = commandLine(['serve', ...flags, `--listen=127.0.0.1:${port}`, '--slow-ms=1'])
  const child = spawn('/bin/sh', ['-c', `exec ${line} 2>/dev/full`], { stdio: 'ignore' })
  onTestFinished(() => void child.kill('SIGKILL'))
  const ended = new Promise((resolve) => child.once('exit', resolve))
  const put = () => fetch(`http://127.0.0.1:${port}/v1/kv/a`, { method: 'PUT', body: 'x' }).catch(() => undefined)
  await expect.poll(async () => (await put())?.status, { timeout: 25_000 }).toBe(201)
  expect((await put())?.status).toBe(200)
  child.kill('SIGTERM')
  expect(await ended).toBe(0)
})
