// Tests `quorate dev` as a process with real nodes: restart after a kill, shutdown, resizing, and that no child
// outlives it.
import { execFileSync, spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { Client } from '../../src/client/index.ts'
import { claimBlock, until } from '../support/real-cluster.ts'
import { commandLine, freeBasePort, isAlive, quorate, type RunningCli } from './process-harness.ts'
import { waitFor } from '../support/wait-for.ts'
import { programFor } from '../support/programs.ts'

let directory = ''
let running: RunningCli | undefined
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'quorate-dev-'))
})
afterEach(async () => {
  running?.child.kill('SIGTERM')
  await running?.exitCode
  rmSync(directory, { recursive: true, force: true })
})

const pidsIn = (output: string): number[] => [...output.matchAll(/\| pid (\d+)$/gm)].map((match) => Number(match[1]))

it('runs a cluster that survives a kill, restarts the node, and exits with 0 leaving no processes', async () => {
  const basePort = await freeBasePort(3)
  running = quorate(['dev', `--data-dir=${directory}`, `--base-port=${basePort}`])
  await running.until(/Quorate is ready: 3 nodes are up, n[123] is the leader/)
  const put = await fetch(`http://127.0.0.1:${basePort}/v1/kv/a`, { method: 'PUT', body: 'one' })
  expect(put.status).toBe(201)

  const [victim] = pidsIn(running.output())
  process.kill(victim!, 'SIGKILL')
  await running.until(new RegExp(`n1\\| pid ${victim} was terminated by SIGKILL; restarting it in 2 s`))
  expect(await (await fetch(`http://127.0.0.1:${basePort + 10}/v1/kv/a`)).text()).toBe('one')
  await waitFor(() => expect(running!.output().match(/n1\|.* serves http/g)).toHaveLength(2))
  expect(await (await fetch(`http://127.0.0.1:${basePort}/v1/kv/a`)).text()).toBe('one')

  running.child.kill('SIGINT')
  expect(await running.exitCode).toBe(0)
  expect(running.output().match(/after transferring leadership/g)).toHaveLength(3)
  const pids = pidsIn(running.output())
  expect(pids).toHaveLength(4)
  expect(pids.filter(isAlive)).toEqual([])
})

it('starts despite the variables of an application, and names them', async () => {
  const args = ['dev', '--nodes=1', `--data-dir=${directory}`, `--base-port=${await freeBasePort(1)}`]
  running = quorate(args, { QUORATE_KEY_PREFIX: 'shop/', QUORATE_NODE: 'web1' })
  await running.until(/Quorate is ready/)
  expect(running.output()).toContain('ignoring variables that are not settings: QUORATE_KEY_PREFIX, QUORATE_NODE\n')
})

it('rejects a comment in the variable for its data directory', async () => {
  const args = ['dev', '--nodes=1', `--base-port=${await freeBasePort(1)}`]
  running = quorate(args, { QUORATE_DATA_DIR: `${directory}/data # the volume` })
  expect([await running.exitCode, running.output()]).toEqual([
    2,
    expect.stringContaining('must not end with a comment'),
  ])
})

it('keeps only its own files out of Git, and says how to start afresh if some are missing', async (context) => {
  programFor(context, 'git')
  const args = ['dev', '--nodes=1', '--tls', `--data-dir=${directory}`, `--base-port=${await freeBasePort(1)}`]
  writeFileSync(join(directory, '.gitignore'), '*.log\n')
  running = quorate(args)
  await running.until(/Quorate is ready/)
  running.child.kill('SIGINT')
  await running.exitCode
  expect(running.output()).not.toContain('afresh')
  const git = (...words) => execFileSync('git', words, { cwd: directory, encoding: 'utf8' })
  git('init', '--quiet')
  expect(git('ls-files', '--others', '--exclude-standard')).toBe('.gitignore\n')

  rmSync(join(directory, 'n1/groups/0/log'), { recursive: true })
  running = quorate([...args, '--no-restart'])
  expect(await running.exitCode).toBe(1)
  expect(running.output()).toContain(
    `start afresh, without any keys:\n  stop quorate dev, and delete ${directory}/n1\n`,
  )
})

it('runs a store with HTTPS and prefixed log lines, restarts it with its node, and stops it', async () => {
  const basePort = (await claimBlock()) + 1
  running = quorate(['dev', '--nodes=1', '--tls', `--data-dir=${directory}`, `--base-port=${basePort}`])
  await running.until(/Quorate is ready/)
  const tls = { ca: join(directory, 'tls/ca.pem') }
  await using client = new Client({ endpoints: `https://127.0.0.1:${basePort}`, tls, timeoutMs: 40_000 })
  await client.stores.create('orders', { on: ['n1'] })
  const orders = await client.store('orders')
  await orders.put('a', 'one')
  await running.until(/^n1\| .*orders\.n1 /m)
  const { pid: first } = await orders.status()

  process.kill(pidsIn(running.output())[0]!, 'SIGKILL')
  await until('the child of the killed node has exited', () => !isAlive(first))
  expect((await orders.get('a'))?.text()).toBe('one')
  const { pid: second } = await orders.status()
  running.child.kill('SIGINT')
  expect([await running.exitCode, isAlive(second)]).toEqual([0, false])
})

it('children shut down when their parent is killed', async () => {
  running = quorate(['dev', '--nodes=1', `--data-dir=${directory}`, `--base-port=${await freeBasePort(1)}`])
  await running.until(/Quorate is ready: one node is up, n1 is the leader/)
  const [pid] = pidsIn(running.output())
  running.child.kill('SIGKILL')
  await waitFor(() => expect(isAlive(pid!)).toBe(false))
})

it('exits with its nodes when its output is closed', async () => {
  const line = commandLine(['dev', '--nodes=1', `--data-dir=${directory}`, `--base-port=${await freeBasePort(1)}`])
  const shell = spawn('sh', ['-c', `${line} 2>&1 >/dev/null | grep -m1 'pid [0-9]*$'`], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  let output = ''
  shell.stdout.on('data', (chunk: Buffer) => (output += chunk.toString()))
  // The pipeline finishes when both of its commands have exited.
  expect(await new Promise((resolve) => shell.once('exit', resolve))).toBe(0)
  const [pid] = pidsIn(output)
  expect(isAlive(pid!)).toBe(false)
})

it('grows and shrinks the cluster without losing data when the number of nodes changes', async () => {
  const basePort = await freeBasePort(3)
  const url = `http://127.0.0.1:${basePort}/v1/kv/a`
  let runs = 0
  for (const [nodes, banner] of [
    [1, /one node is up, n1 is the leader/],
    [3, /3 nodes are up.*\nn2 and n3 joined the cluster\./],
    [1, /one node is up.*\nn2 and n3 left the cluster\. The old data is kept in .*n2\/retired-1 and .*n3\/retired-1\./],
  ] as const) {
    running = quorate(['dev', `--nodes=${nodes}`, `--data-dir=${directory}`, `--base-port=${basePort}`])
    await running.until(banner)
    const cluster = await (await fetch(`http://127.0.0.1:${basePort}/v1/cluster`)).json()
    expect(cluster).toMatchObject({ members: Array.from({ length: nodes }, () => ({ kind: 'voter' })) })
    // Each run reads what the previous run wrote.
    const put = await fetch(url, { method: 'PUT', body: 'one' })
    expect(put.status).toBe(runs++ === 0 ? 201 : 200)
    running.child.kill('SIGTERM')
    expect(await running.exitCode).toBe(0)
  }
})
