// With --ca or --cert, a command uses HTTPS for an address without a scheme.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { CertificateAuthority } from '../../src/server/tls/issue.ts'
import { temporaryDirectory } from '../backup/schedule/test-source.ts'
import { listenApp } from '../server/http/harness.ts'
import { run } from './data-harness.ts'

const authority = await CertificateAuthority.create('Servers')
const credentials = await authority.issue({ name: 'n1', hosts: ['127.0.0.1'] })

function saved(text) {
  const path = join(temporaryDirectory(), 'file.pem')
  writeFileSync(path, text, { mode: 0o600 })
  return path
}

const put = (...flags) => run(['put', 'a', '1', ...flags])

test('flags in any order, and variables, reach a node that requires TLS', async () => {
  const { port } = await listenApp({ tls: { mode: 'require', needsClientCertificate: false, credentials } })
  const [address, ca] = [`127.0.0.1:${port}`, saved(authority.cert)]
  expect(await put('--endpoints', address, '--ca', ca)).toMatchObject({ exitCode: 0 })
  expect(await put('--ca', ca, '--endpoints', address)).toMatchObject({ exitCode: 0 })
  onTestFinished(() => void vi.unstubAllEnvs())
  vi.stubEnv('QUORATE_ENDPOINTS', address).stubEnv('QUORATE_CA_FILE', ca)
  expect(await put()).toMatchObject({ exitCode: 0 })
})

test.each(['put a 1', 'status', 'status --check', 'doctor', 'member list'])(
  '%s names the remedy if the node has no TLS',
  async (command) => {
    const { port } = await listenApp()
    const identity = ['--cert', saved(credentials.cert), '--key', saved(credentials.key)]
    const flags = ['--endpoints', `127.0.0.1:${port}`, '--timeout', '500ms', ...identity]
    const { stdout, stderr } = await run([...command.split(' '), ...flags])
    expect(`${stdout.toString()}${stderr}`.replaceAll(/\s+/g, ' ')).toContain('Use http://')
  },
)
