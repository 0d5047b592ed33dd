// Runs docs/examples as the package ships them. The service is installed from the packed tarballs.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { Client } from '../../../src/client/index.ts'
import { CertificateAuthority } from '../../../src/server/tls/issue.ts'
import { openNode } from '../../server/etcd/harness.ts'
import { blocksOf, readPage } from '../../support/docs/page.ts'
import { npmInstall, pack } from '../../support/packages.ts'
import { programFor } from '../../support/programs.ts'
import { RealCluster, until } from '../../support/real-cluster.ts'
import { run } from '../../support/releases.ts'

let workspace: string
const example = (name: string): string => join(workspace, 'docs', 'examples', name)

/** Runs a script of the service. The compiler and the test runner report their failures on stdout. */
const runScript = (name: string): Promise<string> =>
  run('npm', ['run', name], { cwd: example('service') }).then(
    ({ stdout }) => stdout,
    (error) => Promise.reject(new Error(`${error.message}\n${error.stdout}`)),
  )

beforeAll(async () => {
  workspace = await mkdtemp(join(tmpdir(), 'quorate-examples-'))
  const { server } = await pack(workspace)
  await run('tar', ['xzf', server, '--strip-components=1', 'package/docs/examples'], { cwd: workspace })
  await npmInstall(example('service'))
  await runScript('build')
}, 600_000)
afterAll(() => rm(workspace, { recursive: true, force: true }))

async function startCluster() {
  const cluster = await RealCluster.start()
  onTestFinished(() => cluster.close())
  return { cluster, env: { PATH: process.env['PATH'], QUORATE_ENDPOINTS: cluster.urls.join(',') } }
}

async function startInstance(name: string, env: object) {
  const options = { cwd: example('service'), env: { ...env, INSTANCE_NAME: name, PORT: '0' } }
  const child = spawn(process.execPath, ['dist/src/main.js'], options)
  const exited = once(child, 'exit')
  let log = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (log += text))
  const stop = async (signal: NodeJS.Signals) => {
    child.kill(signal)
    return (await exited)[0]
  }
  onTestFinished(() => stop('SIGKILL'))
  const url = await until(
    () => `${name} logs its URL: ${log}`,
    () => /listening at (http:[^"]+)"/.exec(log)?.[1],
  )
  const poll = (path: string) => expect.poll(async () => (await fetch(url + path)).json())
  return { url, stop, poll }
}

test('the service passes its own tests', async () => {
  expect(await runScript('test')).toMatch(/ pass [1-9]/)
})

test('two instances share settings, hand over the job, and survive an outage', async () => {
  const { cluster, env } = await startCluster()
  const a = await startInstance('a', env)
  await a.poll('/report').toMatchObject({ by: 'a' })
  const b = await startInstance('b', env)
  const greeting = `${cluster.urls[0]}/v1/kv/greeter/settings/greeting`
  await until('the setting is written', async () => (await fetch(greeting, { method: 'PUT', body: 'Hi' })).ok)
  for (const instance of [a, b]) {
    await instance.poll('/greet/Ada').toEqual({ message: 'Hi, Ada!' })
    await instance.poll('/instances').toMatchObject({ urls: [a.url, b.url] })
    await instance.poll('/health').toEqual({ status: 'ok' })
  }

  expect(await a.stop('SIGTERM')).toBe(0)
  await b.poll('/instances').toMatchObject({ urls: [b.url] })
  await b.poll('/report').toMatchObject({ by: 'b' })

  await Promise.all(cluster.nodes.map((node) => node.stop()))
  await b.poll('/health').toEqual({ status: 'degraded' })
  await b.poll('/greet/Ada').toEqual({ message: 'Hi, Ada!' })
  expect((await fetch(`${b.url}/report`)).status).toBe(503)
  const [exitCode, late] = await Promise.all([b.stop('SIGTERM'), startInstance('late', env)])
  expect(exitCode).toBe(0)
  await late.poll('/greet/Ada').toEqual({ message: 'Hello, Ada!' })
  expect(await late.stop('SIGINT')).toBe(0)
})

async function secretFile(name: string, text: string): Promise<string> {
  await writeFile(join(workspace, name), text, { mode: 0o600 })
  return join(workspace, name)
}

test('the service works over HTTPS, with only the grants in its README', async () => {
  const authority = await CertificateAuthority.create('Quorate test')
  const { cert, key } = await authority.issue({ name: 'n1', hosts: ['127.0.0.1'] })
  const { port } = await openNode({
    'tls-cert': await secretFile('cert', cert),
    'tls-key': await secretFile('key', key),
  })
  const options = { endpoints: `https://127.0.0.1:${port}`, tls: { ca: authority.cert } }
  await using anonymous = new Client(options)
  await using admin = new Client({ ...options, token: (await anonymous.auth.init()).token })
  const grants = ['greeter/', 'cron/greeter/'].map((prefix) => ({ prefix, allow: ['read', 'write', 'lock'] }))
  const roles = { greeter: { grants } }
  await admin.auth.change({ mode: 'enforce', roles, accounts: { greeter: { roles: ['greeter'] } } })
  const instance = await startInstance('a', {
    QUORATE_ENDPOINTS: options.endpoints,
    QUORATE_TOKEN_FILE: await secretFile('token', (await admin.auth.createToken('greeter')).token),
    QUORATE_CA_FILE: await secretFile('ca', authority.cert),
  })
  await instance.poll('/report').toMatchObject({ by: 'a' })
  await expect.poll(() => admin.getJson('greeter/summary')).toMatchObject({ by: 'a' })
  await instance.poll('/instances').toMatchObject({ urls: [instance.url] })
  await instance.poll('/health').toEqual({ status: 'ok' })
  expect(await instance.stop('SIGTERM')).toBe(0)
})

test('the Python example prints what its README shows, although proxies have no route and a node is down', async (context) => {
  const python = programFor(context, 'python3')
  const { cluster, env } = await startCluster()
  await cluster.node('n1').stop()
  await cluster.leader(cluster.nodes.slice(1))
  const proxy = createServer(({ url }, response) => response.writeHead(Number(url.split('/')[1])).end('no route'))
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void proxy.close())
  for (const status of [200, 404])
    env.QUORATE_ENDPOINTS = `http://127.0.0.1:${proxy.address().port}/${status},${env.QUORATE_ENDPOINTS}`
  const { stdout } = await run(python, ['stock.py'], { cwd: example('python'), env })
  const [shown] = blocksOf(readPage('docs/examples/python/README.md'))
  expect(stdout.trim()).toBe(shown.text.trim())
})
