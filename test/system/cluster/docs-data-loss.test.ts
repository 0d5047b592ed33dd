// Runs the manual's blocks that can overwrite or delete keys, and that docs.test.ts cannot run as they are. Only their
// addresses and directories are replaced. Like a reader's shell, this one continues after a failed command.
import { execFile, spawnSync } from 'node:child_process'
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Keyv } from 'keyv'
import { expect, onTestFinished, test } from 'vitest'
import { KeyvQuorate } from '../../../src/client/adapters/keyv.ts'
import { Client } from '../../../src/client/index.ts'
import { temporaryDirectory } from '../../backup/schedule/test-source.ts'
import { blocksOf, readPage, unrunBlock } from '../../support/docs/page.ts'
import { programFor } from '../../support/programs.ts'
import { BIN, LOCAL, RealCluster } from '../../support/real-cluster.ts'
import { ROOT } from '../../support/releases.ts'
import { StoreCluster } from '../../support/store-cluster.ts'

const QUORATE = `'${process.execPath}' '${BIN}'`

/** Returns a function that runs commands in a new directory. Its promise also has the process, as `child`. */
function shellFor(node, directory = temporaryDirectory()) {
  const replacements = {
    '127.0.0.1:7700': new URL(node.url).host,
    '10.0.0.1:7701': node.args[node.args.indexOf('--peer-listen') + 1],
    '/var/lib/quorate': node.dataDir,
  }
  const env = {
    ...process.env,
    QUORATE_ENDPOINTS: node.url,
    npm_config_offline: 'true',
    npm_config_update_notifier: 'false',
  }
  return (text, more = {}) => {
    const script = Object.entries({ ...replacements, ...more }).reduce((all, pair) => all.replaceAll(...pair), text)
    expect(script, 'an address or a directory of the manual').not.toMatch(
      /\b10\.\d+\.\d+\.\d|:770\d\b| \/(?:var|data)\b/,
    )
    const child = execFile('bash', ['-c', `quorate() { ${QUORATE} "$@"; }\n${script}`], { cwd: directory, env })
    onTestFinished(() => void child.kill())
    let output = ''
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk))
    const ended = new Promise<{ code: number; output: string }>((resolve) =>
      child.on('close', (code) => resolve({ code, output })),
    )
    return Object.assign(ended, { child })
  }
}

async function succeeds(running) {
  const { code, output } = await running
  expect(code, output).toBe(0)
}

async function start(nodes = 1) {
  const cluster = await RealCluster.start({ bin: LOCAL, nodes })
  onTestFinished(() => cluster.close())
  const client = new Client({ endpoints: cluster.urls[0], timeoutMs: 30_000 })
  onTestFinished(() => client.close())
  const content = async (prefix) =>
    Object.fromEntries((await client.page({ prefix })).entries.map((entry) => [entry.keyText, entry.text()]))
  const directory = temporaryDirectory()
  return { cluster, client, content, directory, sh: shellFor(cluster.nodes[0], directory) }
}

test("the changelog's command copies only the Keyv entries without a namespace", async (context) => {
  programFor(context, 'jq')
  const { client, sh } = await start()
  const pages = new Keyv({ store: new KeyvQuorate(client), namespace: 'pages', useKeyPrefix: false })
  for (const key of ['home', 'user:1', 'newer', 'login:ada']) await client.put(`keyv/${key}`, '{"value":"old"}')
  await client.put('keyv/brief', '{"value":"old"}', { ttlMs: 600_000 })
  await pages.set('newer', 'new')
  expect(await pages.get('home')).toBeUndefined()
  await succeeds(sh(blocksOf(readPage('CHANGELOG.md')).find(({ text }) => text.includes('keyv.jsonl')).text))
  const entries = {}
  for await (const [key, value] of pages.iterator(undefined)) entries[key] = value
  expect(entries).toEqual({ brief: 'old', home: 'old', newer: 'new', 'user:1': 'old' })
  expect((await client.get('keyv/pages:brief')).ttlMs).toBeLessThanOrEqual(600_000)
  expect(await client.count({ prefix: 'keyv/' })).toBe(9)
}, 60_000)

/** The command rejects a file without this object, so each invalid one needs it too. */
const LIMITS = 'checkout:\n  limits:\n    north: 9\n'
const INVALID_YAML = [
  `banner: "Welcome\n${LIMITS}`,
  `banner: Today: free delivery\n${LIMITS}`,
  `hosts: [a, b\n${LIMITS}`,
  `${LIMITS}refunds:\n\tenabled: false\n`,
  `${LIMITS}${LIMITS}`,
  `${LIMITS}---\nbanner: Welcome\n`,
  `${LIMITS}refunds:\n  <<: *missing\n`,
  '',
]

test('the YAML command merges keys, and changes nothing if the file is invalid or missing', async () => {
  const { content, directory, sh } = await start()
  // npx finds the converter there, instead of downloading it.
  mkdirSync(join(directory, 'node_modules', '.bin'), { recursive: true })
  symlinkSync(join(ROOT, 'node_modules', 'yaml'), join(directory, 'node_modules', 'yaml'))
  symlinkSync('../yaml/bin.mjs', join(directory, 'node_modules', '.bin', 'yaml'))
  const [command, file] = [unrunBlock('operations/moving-data', 'app.yaml'), join(directory, 'app.yaml')]
  writeFileSync(file, 'paused: &paused\n  enabled: false\ncheckout:\n  <<: *paused\n  limits:\n    north: 5\n')
  await succeeds(sh(command))
  const applied = {
    'app/paused/enabled': 'false',
    'app/checkout/enabled': 'false',
    'app/checkout/limits': '{"north":5}',
  }
  expect(await content('app/')).toEqual(applied)
  rmSync(file)
  expect((await sh(command)).code).not.toBe(0)
  for (const yaml of INVALID_YAML) {
    writeFileSync(file, yaml)
    expect((await sh(command)).code, yaml).not.toBe(0)
    expect(await content('app/'), yaml).toEqual(applied)
  }
})

test('erasing a secret removes the key and its history, and no other key', async () => {
  const { client, content, sh } = await start()
  const { revision } = await client.put('app/password', 'secret')
  await client.put('app/password/hint', 'kept')
  await succeeds(sh(unrunBlock('operations/erasing-secrets', 'quorate purge')))
  expect(await content('')).toEqual({ 'app/password/hint': 'kept' })
  await expect(client.get('app/password', { revision })).rejects.toMatchObject({ code: 'COMPACTED' })
})

test('etcdctl writes its key', async (context) => {
  const etcdctl = programFor(context, 'etcdctl')
  const { content, sh } = await start()
  await succeeds(sh(unrunBlock('guides/etcd', 'put greeting'), { etcdctl }))
  expect(await content('')).toEqual({ greeting: 'hello' })
})

test('an import from etcd keeps the keys that the store already has', async () => {
  const [etcd, { client, content, sh }] = [await start(), await start()]
  for (const key of ['app/copied', 'app/both']) await etcd.client.put(key, 'etcd')
  for (const key of ['app/own', 'app/both']) await client.put(key, 'own')
  const block = unrunBlock('guides/etcd', '--from-etcd')
  const running = sh(block, { quorate: `exec ${QUORATE}`, 'http://10.1.0.1:2379': etcd.cluster.urls[0] })
  await expect.poll(() => content('quorate/')).not.toEqual({})
  running.child.kill('SIGINT')
  expect((await running).code).not.toBe(0)
  expect(await content('app/')).toEqual({ 'app/copied': 'etcd', 'app/both': 'own', 'app/own': 'own' })
})

test('a restore brings back the backup, but never replaces a data directory', async () => {
  const { cluster, client, sh } = await start(3)
  const [n1] = cluster.nodes
  const block = unrunBlock('operations/backups', 'restore today.backup')
  await client.put('key', 'saved')
  await succeeds(sh('quorate backup today.backup'))
  await client.put('key', 'later')
  await client.close()
  await Promise.all(cluster.nodes.map((node) => node.stop()))
  expect(await sh(block)).toMatchObject({ code: 1, output: expect.stringContaining('would be overwritten') })
  rmSync(n1.dataDir, { recursive: true })
  await succeeds(sh(block))
  await n1.start().ready()
  expect((await n1.http('GET', '/v1/kv/key')).text).toBe('saved')
})

test('a store is replaced only by an intact backup, and is recovered from one machine', async () => {
  const cluster = await StoreCluster.start()
  onTestFinished(() => cluster.close())
  const sh = shellFor(cluster.machine('n1'))
  const orders = await cluster.createStore('orders')
  const values = () => Promise.all([orders, { offset: 0 }].map((store) => cluster.get(store, 'n1', 'key')))
  await cluster.put({ offset: 0 }, 'n1', 'key', 'main')
  await cluster.put(orders, 'n1', 'key', 'saved')
  await succeeds(sh('quorate backup intact --store orders'))
  await cluster.put(orders, 'n1', 'key', 'later')

  const replace = unrunBlock('operations/stores', 'restore orders.backup')
  for (const mistake of ['head -c -1 intact > orders.backup', 'quorate backup - --store main > orders.backup']) {
    await succeeds(sh(mistake))
    expect((await sh(replace)).code, mistake).not.toBe(0)
    expect(await values()).toEqual(['later', 'main'])
  }
  await succeeds(sh(`cp intact orders.backup\n${replace}`))
  await cluster.ready('orders')
  expect(await values()).toEqual(['saved', 'main'])

  await cluster.put(orders, 'n1', 'key', 'in no backup')
  await Promise.all(cluster.machines.map((machine) => machine.stop('SIGTERM')))
  for (const { dataDir } of cluster.machines.slice(1)) rmSync(join(dataDir, 'stores'), { recursive: true })
  await succeeds(sh(unrunBlock('operations/stores', 'quorate recover')))
  await cluster.startAll()
  expect(await values()).toEqual(['in no backup', 'main'])
}, 240_000)

// scripts/try-compose.sh and scripts/try-kubernetes.sh run these procedures with the real tools.
test.each([
  ['containers', 'member remove', 'member remove'],
  ['containers', 'down --volumes', 'backup verify'],
  ['containers', 'down --volumes', ' restore '],
  ['kubernetes', 'member remove', 'member remove'],
  ['kubernetes', 'member remove', 'upgrade'],
  ['kubernetes', 'restore-pod.yaml', 'quorate restore'],
  ['kubernetes', '--replace', 'cp '],
])('in %s.md, the block with "%s" stops if "%s" fails', (page, part, failing) => {
  const tools = ['docker', 'kubectl', 'helm'].map((tool) => `${tool}() { echo "$*"; [[ $* != *'${failing}'* ]]; }\n`)
  const script = `PATH=\n${tools.join('')}${unrunBlock(`operations/${page}`, part)}`
  const { status, stdout } = spawnSync('bash', ['-c', script], { encoding: 'utf8' })
  expect([status, stdout.trimEnd().split('\n').at(-1)]).toEqual([1, expect.stringContaining(failing)])
})
