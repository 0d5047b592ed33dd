// Follows the deployment page on loopback addresses. Each machine is a directory, and scripts stand in for the commands
// that need root or another machine. The node's command is that of the unit file.
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { Agent, request } from 'undici'
import { expect, onTestFinished, test } from 'vitest'
import { VERSION } from '../../../src/version.ts'
import { directoryWith } from '../../mapreduce/temp-directory.ts'
import { ROOT } from '../../support/docs/clone.ts'
import { blocksOf, expectedOutputOf, findOutput, sectionOf } from '../../support/docs/page.ts'
import { programFor } from '../../support/programs.ts'
import { BIN, claimBlock, until } from '../../support/real-cluster.ts'

const MACHINES = [1, 2, 3]

/** `$MACHINE` is the directory of the current machine. */
const COMMANDS = {
  quorate: `exec '${process.execPath}' '${BIN}' "$@"`,
  // The copies get the machine's paths.
  scp: String.raw`for to; do :; done; shift; to=$SITE/$(echo "$to" | sed 's/.*\.//; s/://')
    while [ $# -gt 1 ]; do cp -r "$1" "$to"; shift; done
    sed -i -E "s#$SITE/[0-9]##g; s#/(etc|var|opt)/#$to&#g; s#/mnt/nas#$SITE/nas#; s#^service_path=#&$SITE/service:#" "$to"/n?/install.sh "$to"/n?/node.json`,
  ssh: String.raw`export MACHINE=$SITE/$(echo "$1" | sed 's/.*\.//'); shift; cd "$MACHINE"
    exec sh -c "$(echo "$*" | sed -E "s#/(etc|opt)/#$MACHINE&#g; s#/mnt/nas#$SITE/nas#")"`,
  npm: 'mkdir -p "$3/node_modules/.bin" && cp "$SITE/bin/quorate" "$3/node_modules/.bin"',
  id: 'echo 0',
  chown: '',
  runuser: 'shift 3; exec "$@"',
  install: 'PATH=${PATH#*:}; if [ "$2" = -o ]; then shift 3; set -- -d "$@"; fi; exec install "$@"',
  systemctl: String.raw`case $1 in is-active) exec test -e "$MACHINE/active" ;; reload-*) touch "$MACHINE/active" ;; esac
    echo "systemctl $* on $(basename "$MACHINE")"`,
}

class Site {
  root = directoryWith()
  /** A node would warn of the variables that configure the tests. */
  env = { PATH: `${this.at('bin')}:${process.env.PATH}`, NO_COLOR: '1', SITE: this.root }
  logs = ''
  nodes = new Map()

  constructor(port) {
    this.port = port
    for (const place of ['workstation', 'bin', 'service', 'nas', ...MACHINES, 4]) mkdirSync(this.at(place))
    for (const [name, text] of Object.entries(COMMANDS))
      writeFileSync(this.at('bin', name), `#!/bin/sh -e\n${text}\n`, { mode: 0o755 })
    writeFileSync(this.at('service', 'node'), '', { mode: 0o755 })
    writeFileSync(this.at('workstation', `quorate-server-${VERSION}.tgz`), '')
  }

  at(place, ...path) {
    return join(this.root, `${place}`, ...path)
  }

  /** Rewrites the addresses and ports. */
  local(text) {
    return text.replaceAll(/(?<==10\.0\.0\.\d)\b|:7700/g, `:${this.port}`).replaceAll('10.0.0.', '127.0.0.')
  }

  /** Runs commands on the workstation. */
  async shell(text) {
    const variables = existsSync(this.at('workstation', 'cluster')) ? '. cluster/quorate.env' : ''
    const script = `exec 2>&1\n${variables}\n${this.local(text)}`
    const options = { cwd: this.at('workstation'), env: { ...this.env, QUORATE_TIMEOUT: '60s' } }
    const { stdout } = await promisify(execFile)('bash', ['-ec', script], options).catch((error) => {
      throw new Error(`${text} failed: ${error.stdout}`, { cause: error })
    })
    for (const [, machine] of stdout.matchAll(/systemctl reload-or-restart quorate on (\d)/g))
      if (this.nodes.has(machine)) this.nodes.get(machine).node.kill('SIGHUP')
      else this.start(machine)
    return stdout
  }

  start(machine) {
    const unit = readFileSync(this.at(machine, 'etc/systemd/system/quorate.service'), 'utf8')
    const [program, ...args] = /^ExecStart=(.*)/m
      .exec(unit)[1]
      .split(' ')
      .map((word) => (word.startsWith('/') ? this.at(machine, word) : word))
    const node = spawn(program, args, { env: this.env, stdio: ['ignore', 'ignore', 'pipe'] })
    node.stderr.on('data', (text) => (this.logs += text))
    this.nodes.set(machine, { node, exited: once(node, 'exit') })
  }

  async stop() {
    for (const { node } of this.nodes.values()) node.kill()
    await Promise.all([...this.nodes.values()].map(({ exited }): Promise<unknown> => exited))
  }

  /** Requests a path from a node, as a client that trusts the CA. */
  async get(machine, path, headers) {
    const dispatcher = new Agent({ connect: { ca: readFileSync(this.at('workstation', 'cluster/ca.pem')) } })
    try {
      const { statusCode, body } = await request(`https://127.0.0.${machine}:${this.port}${path}`, {
        dispatcher,
        headers,
      })
      return { statusCode, text: await body.text() }
    } finally {
      await dispatcher.close()
    }
  }

  untilBackedUp() {
    const list = () => this.shell('quorate backup list "$SITE/nas/quorate" || true')
    return until('the first backup exists', async () => /can be restored/.test(await list()), 500)
  }

  untilAll(what, condition) {
    const isMet = async () => (await Promise.all(MACHINES.map(condition)).catch(() => [false])).every(Boolean)
    return until(() => `${what}; the logs are:\n${this.logs}`, isMet, 200)
  }
}

/** By the note of a block. A step returns what it has printed. */
const STEPS = {
  'on the workstation': (site, text) => site.shell(text),
  async 'start the nodes'(site, text) {
    await site.shell(text)
    await site.untilAll(
      'the nodes are ready',
      async (machine) => (await site.get(machine, '/readyz')).statusCode === 200,
    )
  },
  async doctor(site, text) {
    await site.untilBackedUp()
    return site.shell(`${text.trim()} --json || true`)
  },
  'output of a healthy cluster'(_site, _text, printed) {
    // A busy machine can look slow or overloaded, which the steps cannot prevent.
    const findings = JSON.parse(printed)
    expect(findings.filter(({ what }) => !/slow|overloaded|suspiciously fast|elected|far from/.test(what))).toEqual([])
  },
  async 'the application'(site, text) {
    const program = site.local(text).replace('quorate/client', join(ROOT, 'dist/bundle/client.js'))
    writeFileSync(site.at('workstation', 'app.mjs'), program)
    expect(await site.shell(`cp cluster/ca.pem . && '${process.execPath}' app.mjs`)).toBe('hello\n')
  },
  async 'prometheus.yml'(site, text) {
    const token = readFileSync(site.at('workstation', /credentials_file: .*\/(\S+)/.exec(text)[1]), 'utf8').trim()
    await site.untilAll('the metrics can be scraped', async (machine) => {
      const { text: metrics } = await site.get(machine, '/metrics', { authorization: `Bearer ${token}` })
      return metrics.includes('quorate_has_leader 1')
    })
    expect((await site.get(1, '/metrics')).statusCode).toBe(401)
  },
  output(site, text, printed) {
    for (const line of expectedOutputOf({
      kind: 'output',
      text: site.local(text).replaceAll('\n', '…'),
    }))
      expect(findOutput(printed, line, 0), printed).toBeDefined()
  },
}

const blocksAt = (anchor) => blocksOf(sectionOf('docs/operations/deployment.md', anchor))

test('the deployment page leads to a secure cluster, adds a machine, and renews the certificates', async (context) => {
  programFor(context, 'openssl')
  const site = new Site((await claimBlock()) + 1)
  onTestFinished(() => site.stop())
  const blocks = blocksAt('#start-a-cluster')
  const untilDoctor = blocks.slice(0, blocks.findIndex(({ note }) => note === 'doctor') + 1)
  expect(untilDoctor.flatMap(({ text }) => text.trim().split('\n')).length).toBeLessThanOrEqual(12)
  let printed
  for (const { note, text } of blocks) printed = await STEPS[note](site, text, printed)
  expect(await site.shell('cd cluster; openssl verify -x509_strict -CAfile ca.pem n1/node.pem')).toBe(
    'n1/node.pem: OK\n',
  )

  const [{ text: adding }] = blocksAt('#add-a-machine')
  const steps = await site.shell('quorate member add n4 --host 10.0.0.4 2>/dev/null')
  expect(steps.replaceAll(/\S*\/workstation\//g, '').trim()).toBe(site.local(adding).trim())
  await site.shell(adding)
  expect(await site.shell('quorate member add n4 --wait')).toContain('n4 is a standby')

  await site.shell(blocksAt('#renew-the-certificates')[0].text)
  const renewed = readFileSync(site.at('workstation', 'cluster/n1/node.pem'), 'utf8')
  const isServed = async () =>
    (await site.shell('openssl s_client -connect 10.0.0.1:7700 </dev/null')).includes(renewed)
  await until('n1 serves its new certificate', isServed, 200)
  const hasToken = (machine) => existsSync(site.at(machine, 'etc/quorate/admin.token'))
  expect([...MACHINES, 4].map(hasToken)).toEqual([false, true, true, false])
})

test('the install script keeps local changes, and rejects the files of another machine or cluster', async () => {
  const site = new Site(7700)
  site.start = () => {}
  const install = (directory, name, tarball = '') =>
    site.shell(`scp -r ${directory}/${name} *.tgz root@10.0.0.1:\nssh root@10.0.0.1 sh ${name}/install.sh ${tarball}`)
  const installed = (name) => site.at(1, 'etc/quorate', name)
  for (const directory of ['cluster', 'other'])
    await site.shell(`quorate init ${directory} n1=10.0.0.1 n2=10.0.0.2 --backup-to /mnt/nas/quorate`)
  await expect(install('cluster', 'n1')).rejects.toThrow('Quorate is not installed')
  await expect(install('cluster', 'n1', 'quorate')).rejects.toThrow('the package quorate does not exist')
  rmSync(site.at('nas'), { recursive: true })
  await expect(install('cluster', 'n1', '*.tgz')).rejects.toThrow('mount the backup drive')
  mkdirSync(site.at('nas'))
  const program = site.at(1, 'opt/quorate/node_modules/.bin/quorate')
  writeFileSync(program, '#!/usr/bin/env no-such-node\n')
  await expect(install('cluster', 'n1')).rejects.toThrow('the user quorate cannot run Quorate')
  expect(await install('cluster', 'n1', '*.tgz')).not.toContain('systemctl restart')
  expect(await install('cluster', 'n1', '*.tgz')).toContain('systemctl restart')
  expect(await install('cluster', 'n1')).not.toContain('systemctl restart')
  expect(existsSync(site.at(1, 'n1/admin.token'))).toBe(false)
  expect(readFileSync(site.at(1, 'etc/systemd/system/quorate.service.d/order.conf'), 'utf8')).toContain('mnt-nas.mount')

  const certificate = readFileSync(installed('node.pem'), 'utf8')
  await expect(install('cluster', 'n2')).rejects.toThrow('describes another node')
  await expect(install('other', 'n1')).rejects.toThrow('peer-secret differs')
  expect(readFileSync(installed('node.pem'), 'utf8')).toBe(certificate)

  const changed = readFileSync(installed('node.json'), 'utf8').replace('{', '{ "log-level": "debug",')
  writeFileSync(installed('node.json'), changed)
  rmSync(site.at('nas', 'quorate'), { recursive: true })
  expect(await install('cluster', 'n1')).toMatch(/note: kept \S+node.json/)
  expect(readFileSync(installed('node.json'), 'utf8')).toBe(changed)
  expect(existsSync(site.at('nas', 'quorate'))).toBe(false)
})
