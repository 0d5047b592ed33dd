// The built client works in Bun and Deno: over TLS, and without losing or repeating a write when the leader is killed.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, it, onTestFinished } from 'vitest'
import { CertificateAuthority } from '../../../src/server/tls/issue.ts'
import { programFor } from '../../support/programs.ts'
import { RealCluster, until } from '../../support/real-cluster.ts'

const PROGRAM = fileURLToPath(new URL('../../support/runtime-worker.mjs', import.meta.url))

it('the client survives a failover over TLS in Bun and Deno', async (context) => {
  const runtimes = [
    [programFor(context, 'bun'), '--no-install'],
    [
      programFor(context, 'deno'),
      'run',
      '--no-lock',
      '--allow-net=127.0.0.1',
      '--allow-read',
      '--allow-env',
      '--allow-sys',
    ],
  ]
  const directory = mkdtempSync(join(tmpdir(), 'quorate-runtimes-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const file = (name, text) => (writeFileSync(join(directory, name), text, { mode: 0o600 }), join(directory, name))
  const authority = await CertificateAuthority.create('Servers')
  const { cert, key } = await authority.issue({ name: 'node', hosts: ['127.0.0.1'] })
  const cluster = await RealCluster.start({ flags: ['--tls-cert', file('cert', cert), '--tls-key', file('key', key)] })
  onTestFinished(() => cluster.close())

  const args = [PROGRAM, cluster.urls.join(',').replaceAll('http:', 'https:'), file('ca', authority.cert)]
  const env = { PATH: process.env['PATH'], DENO_DIR: directory, DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1' }
  const runs = runtimes.map(([program, ...flags]) => {
    const child = spawn(program, [...flags, ...args], { env })
    onTestFinished(() => void child.kill('SIGKILL'))
    const run = { child, output: '', closed: once(child, 'close') }
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (run.output += chunk))
    return run
  })
  await until('both clients are writing', () =>
    runs.every(({ output, child }) => output.includes('ready\n') || child.exitCode !== null),
  )
  await (await cluster.leader()).stop()
  await Promise.all(runs.map(({ closed }) => closed))
  const passed = { exitCode: 0, output: 'ready\npassed\n' }
  expect(runs.map(({ child: { exitCode }, output }) => ({ exitCode, output }))).toEqual([passed, passed])
})
