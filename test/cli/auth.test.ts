// Tests `quorate auth` against a node: tokens are never lost or readable by other users, and `--json` and exit codes
// agree with the text output.
import { execFileSync } from 'node:child_process'
import {
  closeSync,
  existsSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pino from 'pino'
import { beforeEach, describe, expect, it } from 'vitest'
import { loadConfig } from '../../src/server/config/index.ts'
import { startNode } from '../../src/server/start-node.ts'
import { programFor } from '../support/programs.ts'
import { refusedEndpoint } from '../support/scripted-node.ts'
import { run } from './data-harness.ts'
import { skipWithout } from '../support/systems.ts'

let directory
let node
const pathOf = (name) => join(directory, name)
const textOf = (name) => readFileSync(pathOf(name), 'utf8')
const modeOf = (name) => statSync(pathOf(name)).mode & 0o777

const auth = (args, options) => {
  const endpoint = `http://127.0.0.1:${node.httpAddress.port}`
  const connection = args[0] === 'rescue' ? [] : ['--endpoints', endpoint, '--timeout', '20s']
  return run(['auth', ...args, ...connection], options)
}

/** `take` returns an error if the write fails. */
const outputThat = (take) => ({ write: (chunk, done) => done(take(chunk)), on() {}, off() {} })

/** Runs the command with stdout redirected to a file, like `> name` in a shell. */
async function redirected(name, args) {
  const file = openSync(pathOf(name), 'w', 0o644)
  const stdout = { ...outputThat((chunk) => writeFileSync(file, chunk)), file }
  return auth(args, { stdout }).finally(() => closeSync(file))
}

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'quorate-auth-'))
  writeFileSync(pathOf('secret'), 'a-secret-that-the-nodes-share-0123456789')
  const { config } = loadConfig({
    flags: {
      name: 'n1',
      'data-dir': pathOf('data'),
      listen: '127.0.0.1:0',
      'peer-listen': '127.0.0.1:0',
      'initial-cluster': 'n1=127.0.0.1:7701',
      'peer-secret-file': pathOf('secret'),
      'ballast-size': '0',
    },
    env: {},
  })
  node = await startNode(config, pino({ level: 'silent' }))
  return async () => {
    await node.close()
    rmSync(directory, { recursive: true, force: true })
  }
})

describe('a new token', () => {
  it('is written to a private file and never overwrites an existing one', async () => {
    const made = await auth(['init', '--output', pathOf('admin.token')])
    expect(made).toMatchObject({ exitCode: 0, stdout: Buffer.alloc(0) })
    expect([textOf('admin.token'), modeOf('admin.token')]).toEqual([expect.stringMatching(/^qt_\S+\n$/), 0o600])
    const before = textOf('admin.token')
    const admin = ['--token-file', pathOf('admin.token')]
    for (const args of [['init'], ['token', 'admin', ...admin]]) {
      const again = await auth([...args, '--output', pathOf('admin.token')])
      expect(again).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('already exists') })
    }
    expect(textOf('admin.token')).toBe(before)
    const { tokens } = JSON.parse((await auth(['list', '--json', ...admin])).stdout.toString())
    expect(tokens).toHaveLength(1)
  })

  it('leaves no file if the store rejects the request', async () => {
    await auth(['init', '--output', pathOf('admin.token')])
    const refused = await auth([
      'token',
      'shopp',
      '--token-file',
      pathOf('admin.token'),
      '--output',
      pathOf('shop.token'),
    ])
    expect(refused).toMatchObject({ exitCode: 3 })
    expect(existsSync(pathOf('shop.token'))).toBe(false)
  })

  it('is written only to the file that the shell has opened', async () => {
    const before = readdirSync(directory)
    expect(await redirected('admin.token', ['init'])).toMatchObject({ exitCode: 0 })
    expect([textOf('admin.token'), modeOf('admin.token')]).toEqual([expect.stringMatching(/^qt_\S+\n$/), 0o600])
    expect(readdirSync(directory).filter((name) => !before.includes(name))).toEqual(['admin.token'])
  })

  it('is delivered although the mode of the file cannot be changed, as under sudo', async ({ skip }) => {
    skip(!existsSync('/proc/self/status'), 'needs an empty file whose mode even root cannot change')
    const file = openSync('/proc/self/status', 'r')
    const stdout = { ...outputThat((chunk) => writeFileSync(pathOf('token'), chunk)), file }
    const made = await auth(['init'], { stdout }).finally(() => closeSync(file))
    expect(made).toMatchObject({ exitCode: 0, stderr: expect.stringMatching(/warning: .* run chmod 600/) })
    expect(await auth(['self', '--token-file', pathOf('token')])).toMatchObject({ exitCode: 0 })
  })

  it('is not created if stdout is known to be unusable', async () => {
    expect(await auth(['init'], { stdout: outputThat(() => new Error('EBADF')) })).toMatchObject({ exitCode: 1 })
    expect(await auth(['init'])).toMatchObject({ exitCode: 0 })
  })

  it('is not created if stdout is /dev/null', async (context) => {
    skipWithout(context, '/dev/null')
    const fd = openSync('/dev/null', 'w')
    const stdout = { ...outputThat((chunk) => writeFileSync(fd, chunk)), fd }
    const { exitCode, stderr } = await auth(['init'], { stdout }).finally(() => closeSync(fd))
    expect([exitCode, stderr]).toEqual([2, expect.stringContaining('would be lost')])
    expect(await auth(['init'])).toMatchObject({ exitCode: 0 })
  })

  it.each(['EPIPE', 'ENOSPC'])('is printed on stderr if stdout fails with %s', async (code) => {
    const stdout = outputThat((chunk) => (chunk === '' ? null : Object.assign(new Error(code), { code })))
    const admin = ['--token-file', pathOf('token')]
    const peer = ['--peer', `127.0.0.1:${node.peerAddress.port}`, '--peer-secret-file', pathOf('secret')]
    for (const args of [['init'], ['token', 'admin', ...admin], ['rescue', ...peer]]) {
      const { exitCode, stderr } = await auth([...args, '--json'], { stdout })
      expect(exitCode).toBe(6)
      writeFileSync(pathOf('token'), JSON.parse(stderr).warning.split('store it now: ')[1])
      expect(await auth(['self', ...admin])).toMatchObject({ exitCode: 0 })
    }
  })
})

it('self reports through its exit code whether the token is valid, also with --json', async () => {
  expect(await auth(['self', '--json'])).toMatchObject({ exitCode: 0 })
  await auth(['init', '--output', pathOf('admin.token')])
  for (const json of [[], ['--json']]) {
    expect(await auth(['self', ...json])).toMatchObject({ exitCode: 1 })
    expect(await auth(['self', ...json, '--token-file', pathOf('admin.token')])).toMatchObject({ exitCode: 0 })
  }
})

it('list shows missing permissions, except those that have since been granted', async () => {
  await auth(['init', '--output', pathOf('admin.token')])
  const admin = ['--token-file', pathOf('admin.token')]
  await auth(['role', 'web', '--read', 'config/', ...admin])
  await auth(['account', 'shop', 'web', ...admin])
  await auth(['token', 'shop', '--output', pathOf('shop.token'), ...admin])
  const endpoints = ['--endpoints', `http://127.0.0.1:${node.httpAddress.port}`, '--token-file', pathOf('shop.token')]
  await run(['put', 'services/web/1', 'x', ...endpoints])
  const told = (await auth(['list', ...admin])).stdout.toString()
  expect(told).toMatch(/shop +write services\/web\/\* +1 +now/)
  await auth(['role', 'web', '--read', 'config/', '--write', 'services/web/', ...admin])
  expect((await auth(['list', ...admin])).stdout.toString()).not.toContain('would be rejected')
})

const asAdmin = (...args) => auth([...args, '--token-file', pathOf('admin.token')])

describe('replacing a role or the roles of an account', () => {
  const WEB = ['role', 'web', '--read', "it's $a/", '--write', 'one=', '--lock-all', '--cluster', 'metrics']
  beforeEach(async () => {
    await auth(['init', '--output', pathOf('admin.token')])
    for (const args of [WEB, ['role', 'other'], ['account', 'shop', 'admin', 'other']])
      expect(await asAdmin(...args)).toMatchObject({ exitCode: 0, stderr: '' })
  })

  it.for([
    ['role web --read prices/', /^web +read prices\/\*; read it's \$a\/\*; write one; lock everything; metrics$/m],
    ['role web --remove', /^web +read it's \$a\/\*; write one; lock everything; metrics$/m],
    ['account shop web', /^shop +web, admin, other$/m],
    ['account shop --remove', /^shop +admin, other$/m],
  ])('%s prints a command that restores what it has removed', async ([line, restored], context) => {
    const { stderr } = await asAdmin(...line.split(' '))
    const [, command] = /^warning: removed from .* run: quorate (.* --endpoints .*)\n$/.exec(stderr)
    const words = execFileSync(programFor(context, 'sh'), ['-c', `printf '%s\\n' ${command}`], { encoding: 'utf8' })
    expect(await run(words.trimEnd().split('\n'))).toMatchObject({ exitCode: 0, stderr: '' })
    expect(String((await asAdmin('list')).stdout)).toMatch(restored)
  })

  it('reports only what is no longer allowed', async () => {
    const { stderr } = await asAdmin('role', 'web', '--read', 'it', '--write', 'o', '--lock', 'a', '--json')
    expect(JSON.parse(stderr).warning).toMatch(/^removed from the role web: --lock-all --cluster metrics\. /)
  })

  it('rejects a prefix that was copied from the list with its *', async () => {
    expect((await asAdmin(...WEB, '--read', 'config/*')).stderr).toContain('omit the *')
  })
})

const rescue = (peer, secret) =>
  run(['auth', 'rescue', '--peer', peer, '--peer-secret-file', secret, '--output', pathOf('new.token')])

describe('rescue', () => {
  it('creates an admin token with the peer secret', async () => {
    const { host, port } = node.peerAddress
    await auth(['init', '--output', pathOf('admin.token')])
    expect(await rescue(`${host}:${port}`, pathOf('secret'))).toMatchObject({ exitCode: 0 })
    expect(await auth(['self', '--token-file', pathOf('new.token')])).toMatchObject({ exitCode: 0 })
  })

  it('exits with 5 if no node responds and with 1 if the secret is missing, and leaves no file', async () => {
    const gone = new URL(await refusedEndpoint()).host
    expect(await rescue(gone, pathOf('secret'))).toMatchObject({ exitCode: 5 })
    expect(await rescue(gone, pathOf('none'))).toMatchObject({ exitCode: 1 })
    expect(existsSync(pathOf('new.token'))).toBe(false)
  })
})
