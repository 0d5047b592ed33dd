// The library leaves its application's process alone: collector, allocator, globals, handlers and loader.
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { CertificateAuthority } from '../../../src/server/tls/issue.ts'
import { KEYS, MockS3, REGION } from '../../backup/schedule/mock-s3.ts'

const APPLICATION = fileURLToPath(new URL('./host-worker.mjs', import.meta.url))
const run = promisify(execFile)

/** Through these, several copies of the package find each other's nodes and test clusters. */
const REGISTRIES = ['globalThis.Symbol(quorate.memory)', 'globalThis.Symbol(quorate.nodes)']

test('no entry point changes anything process-wide, with every feature enabled', async ({ signal }) => {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-host-'))
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
  const file = (name, text) => {
    writeFileSync(join(directory, name), text, { mode: 0o600 })
    return join(directory, name)
  }
  const token = '0123456789abcdef'.repeat(4)
  const authority = await CertificateAuthority.create('Trusted')
  const { cert, key } = await authority.issue({ name: 'n1', hosts: ['127.0.0.1'] })
  file('ca', authority.cert)
  const settings = {
    'tls-cert': file('cert', cert),
    'tls-key': file('key', key),
    tls: 'accept',
    'admin-token-file': file('token', token),
    'peer-secret-file': file('secret', token.toUpperCase()),
    'backup-key-file': file('backup-key', token),
    'audit-file': join(directory, 'audit'),
    'backup-log-every': '1s',
    'ballast-size': '0',
    'log-segment-size': '4MiB',
  }
  const env = {
    AWS_ACCESS_KEY_ID: KEYS.accessKeyId,
    AWS_SECRET_ACCESS_KEY: KEYS.secretAccessKey,
    AWS_SESSION_TOKEN: KEYS.sessionToken,
    AWS_REGION: REGION,
    AWS_EC2_METADATA_DISABLED: process.env.AWS_EC2_METADATA_DISABLED,
  }
  const input = JSON.stringify({ directory, settings, token, s3: (await MockS3.start()).endpoint })
  const { stdout } = await run(process.execPath, [APPLICATION, input], {
    env,
    signal,
  })
  // The AWS SDK defines an empty object, and is loaded only for a bucket.
  expect(JSON.parse(stdout)).toEqual(['globalThis.awslambda', ...REGISTRIES])
})

test('the workers of node:cluster do not share the port of a node', async ({ signal }) => {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-host-'))
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
  const probe = createServer()
  await once(probe.listen(0, '127.0.0.1'), 'listening')
  const peer = `127.0.0.1:${probe.address().port}`
  await once(probe.close(), 'close')
  const application = fileURLToPath(new URL('./cluster-mode-worker.mjs', import.meta.url))
  const { stdout } = await run(process.execPath, [application, directory, peer], { signal })
  const { first, anyPort, clientPort, peerPorts } = JSON.parse(stdout)
  const inUse = { error: expect.stringContaining('EADDRINUSE') }
  expect(new Set([first.port, anyPort.port, undefined]).size).toBe(3)
  expect(clientPort).toEqual(inUse)
  expect(peerPorts).toEqual([{}, inUse])
})

test('log lines that are buffered at exit are still written', async () => {
  const program = `
    import { createLogger } from 'quorate'
    createLogger({ level: 'info', pretty: false }).log.info('the last line')
    process.exit()`
  const { stderr } = await run(process.execPath, ['--input-type=module', '-e', program], { cwd: import.meta.dirname })
  expect(stderr).toContain('the last line')
})
