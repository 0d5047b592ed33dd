// Resolves names while a name server fails in different ways, and prints which of them keep their addresses. It
// replaces the resolver's configuration, so run it only in private user, network and mount namespaces.
import { execFileSync } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { HostResolver } from '../../src/lib/host-resolver.ts'
import { lookUpHost } from '../../src/platform/host-lookup.ts'
import { systemClock } from '../../src/system-clock.ts'

const FILES = {
  'resolv.conf': 'nameserver 127.0.0.1\nsearch zone.test\noptions timeout:1 attempts:1\n',
  // Any source after `dns` hides its failure, as `myhostname` does.
  'nsswitch.conf': 'hosts: files dns files\n',
}
execFileSync('ip', ['link', 'set', 'lo', 'up'])
for (const [name, text] of Object.entries(FILES)) {
  writeFileSync(join(process.argv[2], name), text)
  execFileSync('mount', ['--bind', join(process.argv[2], name), `/etc/${name}`])
}

const CODES = { works: 0, 'has no address': 0, fails: 2, 'is deleted': 3, rejects: 5 }
let mode = 'works'
const server = createSocket('udp4').on('message', (query, { port, address }) => {
  if (mode === 'is silent') return
  const end = query.indexOf(0, 12) + 5
  const isInZone = query.includes('\x02n1\x04zone\x04test\0')
  const hasAddress = mode === 'works' && isInZone && query.readUInt16BE(end - 4) === 1
  // Like systemd-resolved, it fails for a name without a dot.
  const code = isInZone ? CODES[mode] : query.includes('\x02n1\0') ? CODES.fails : CODES['is deleted']
  const head = [query[0], query[1], 0x81, 0x80 | code, 0, 1, 0, Number(hasAddress), 0, 0, 0, 0]
  const record = hasAddress ? [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 127, 0, 0, 1] : []
  server.send(Buffer.from([...head, ...query.subarray(12, end), ...record]), port, address)
})
await once(server.bind(53, '127.0.0.1'), 'listening')

// On this clock, no result is reused and no wait ends early, so each call shows the result of a new lookup.
const clock = { ...systemClock, now: () => 0, after: () => ({ cancel: () => {} }) }
const resolver = new HostResolver(clock, lookUpHost)
const resolveAll = () =>
  Promise.all(
    ['n1', 'n1.zone.test', 'n1.zone.test.'].map(
      (host) => new Promise((done) => resolver.resolve(host, (found) => done(found.code ?? found[0].address))),
    ),
  )

const results = {}
for (const failure of ['is deleted', 'has no address', 'fails', 'rejects', 'is silent', 'is stopped']) {
  mode = 'works'
  results.works = await resolveAll()
  mode = failure
  if (failure === 'is stopped') server.close()
  results[failure] = await resolveAll()
}
console.log(JSON.stringify(results))
