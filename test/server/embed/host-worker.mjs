// An application that uses every entry point of the built package, and prints what has changed in its process.
// Its argument is JSON: a directory, the settings for its nodes, their admin token and the endpoint of an S3 service.
import { once } from 'node:events'
import { mkdirSync, readFileSync } from 'node:fs'
import { connect } from 'node:http2'
import { builtinModules, createRequire, syncBuiltinESMExports } from 'node:module'
import { setImmediate as nextTurn, setTimeout as delay } from 'node:timers/promises'
import v8 from 'node:v8'

const require = createRequire(import.meta.url)
const { directory, settings, token, s3 } = JSON.parse(process.argv[2])
const changes = new Set()

/** These functions have effects that no property shows. */
const SETTERS = {
  v8: ['setFlagsFromString'],
  module: ['register', 'registerHooks', 'enableCompileCache'],
  process: ['chdir', 'umask', 'setSourceMapsEnabled', 'setUncaughtExceptionCaptureCallback'],
  dns: ['setDefaultResultOrder', 'setServers'],
  net: ['setDefaultAutoSelectFamily', 'setDefaultAutoSelectFamilyAttemptTimeout'],
  os: ['setPriority'],
  stream: ['setDefaultHighWaterMark'],
}
for (const [module, names] of Object.entries(SETTERS))
  for (const name of names) require(module)[name] &&= () => changes.add(`${module}.${name}()`)
syncBuiltinESMExports()

/** Loading these modules changes the process, or prints a warning. */
const UNUSUAL = /^(_|node:|domain|repl|sys|punycode|wasi|trace_events)/
// Node.js installs its own dispatcher for `fetch` at the first use of such a global.
void Headers
const isLazy = (name) => !('value' in Object.getOwnPropertyDescriptor(globalThis, name))
const objects = [
  ...builtinModules.filter((name) => !UNUSUAL.test(name)).map((name) => [name, require(name)]),
  ...Object.getOwnPropertyNames(globalThis)
    .filter((name) => name !== 'global' && !isLazy(name))
    .map((name) => [name, globalThis[name]]),
  ['Buffer', Buffer],
  ['env', process.env],
  ['extensions', require.extensions],
  ['Socket', require('net').Socket],
  ['ServerResponse', require('http').ServerResponse],
]
  .flatMap(([name, object]) => [
    [name, object],
    [`${name}.prototype`, object?.prototype],
  ])
  .filter(([, object]) => Object(object) === object)

const ACCESSOR = Symbol('accessor')

function snapshot() {
  const state = new Map([
    ['V8 flags', v8.cachedDataVersionTag()],
    ['defaultMaxListeners', require('events').defaultMaxListeners],
    ['dispatcher of undici', require.resolve('undici/lib/global.js') in require.cache],
    ...process.eventNames().map((event) => [`listeners of ${String(event)}`, process.listenerCount(event)]),
  ])
  for (const [name, object] of objects)
    for (const key of Reflect.ownKeys(object)) {
      const property = Object.getOwnPropertyDescriptor(object, key)
      state.set(`${name}.${String(key)}`, 'value' in property ? property.value : ACCESSOR)
    }
  return state
}

const before = snapshot()

// Apart from flock, the native functions that Quorate can call affect the whole process, such as its allocator.
const koffi = require('koffi')
require.cache[require.resolve('koffi')].exports = {
  errno: koffi.errno,
  load: (library) => ({
    func(signature) {
      if (!signature.includes('flock')) changes.add(signature)
      return koffi.load(library).func(signature)
    },
  }),
}

async function compare() {
  // The logger has an exit listener until it has written the lines of this turn.
  await nextTurn()
  const now = snapshot()
  // Node.js replaces its lazy accessors with their values.
  for (const key of [...before.keys(), ...now.keys()])
    if (before.get(key) !== ACCESSOR && !Object.is(before.get(key), now.get(key))) changes.add(key)
}

const entries = {}
for (const [path, { require: commonJs }] of Object.entries(require('quorate/package.json').exports)) {
  if (path !== './package.json') entries[path] = await import(`quorate${path.slice(1)}`)
  if (commonJs !== undefined) require(`../../../${commonJs.default}`)
}
const { Client, createLogger, loadConfig, startNode } = entries['.']

async function useClient(client) {
  // A guard would reject this key, because the application uses all of the memory limit.
  await client.put('k'.repeat(600), Buffer.alloc(500_000))
  await client.withLock('lock', () => client.transaction((txn) => txn.get('key')))
  await client.lease({ ttlMs: 60_000 })
  await client.settings('settings/', { size: 1 })
  await new entries['./keyv'].KeyvQuorate(client).set('key', 'value')
  await entries['./unstorage'].quorateDriver({ client }).setItem('key', 'value', {})
  await compare()
}

async function useNode(node) {
  const address = `127.0.0.1:${node.httpAddress.port}`
  const tls = { ca: readFileSync(`${directory}/ca`, 'utf8') }
  const client = new Client({ endpoints: [`https://${address}`], token, tls })
  await client.put('key', 'value')
  const grpc = connect(`http://${address}`)
  const headers = { ':method': 'POST', ':path': '/etcdserverpb.Maintenance/Status', 'content-type': 'application/grpc' }
  await once(grpc.request(headers).end(Buffer.alloc(5)).resume(), 'close')
  grpc.close()
  while (!/^quorate_backup_last_success_timestamp_seconds [1-9]/m.test(await client.metrics())) await delay(50)
  await useClient(client)
  if (node.client !== undefined) await useClient(node.client({ token }))
  await client.close()
  await node.close()
}

export const applicationData = Buffer.alloc(2 ** 27, 1)
const common = { ...settings, 'memory-limit': '128MiB', listen: '127.0.0.1:0' }

for (const thread of ['main', 'worker']) {
  const dataDir = `${directory}/${thread}`
  mkdirSync(`${dataDir}-backups`)
  await useNode(await startNode({ dataDir, thread, settings: { ...common, 'backup-to': `${dataDir}-backups` } }))
}

const member = { name: 'n1', 'initial-cluster': 'n1=127.0.0.1:7701', 'peer-listen': '127.0.0.1:0' }
const storage = { 'data-dir': `${directory}/server`, 'backup-to': 's3://backups/', 'backup-endpoint': s3 }
const { config } = loadConfig({ flags: { ...common, ...member, ...storage }, env: {} })
await useNode(await startNode(config, createLogger({ level: 'info', pretty: true }).log))

const cluster = await entries['./testing'].testCluster()
await useClient(cluster.client())
await cluster.close()

await compare()
console.log(JSON.stringify([...changes].sort((a, b) => a.localeCompare(b))))
