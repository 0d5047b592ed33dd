// Tests the warning about a loopback peer address in a cluster that spans several machines.
import { expect, onTestFinished, test } from 'vitest'
import { loopbackWarnings, resolveMembers } from '../../src/transport/loopback-peers.ts'
import { addresses, scriptedResolver } from '../support/scripted-resolver.ts'
import { realClock, TestCluster, until } from './support/network.ts'

const member = (name, ...resolved) => ({ name, peer: `${name}.example:7701`, addresses: resolved })
const own = (host, bound, peer = 'n1.example:7701') => ({ listen: { host, port: 7701 }, bound, peer })
const REMOTE = member('n2', '192.0.2.2')

test.each([
  [
    own('n1.example', '127.0.1.1'),
    [REMOTE],
    /^--peer-listen n1.example:7701 resolves to the loopback address 127.0.1.1, so n2 at 192.0.2.2 cannot connect.*correct n1.example in \/etc\/hosts/,
  ],
  [own('::1', '::1'), [member('n3'), REMOTE], /^--peer-listen \[::1\]:7701 .*; listen on \[::\]:7701$/],
  [own('::', '::', 'localhost:7701'), [REMOTE], /localhost:7701 is a loopback address.*--peer-advertise$/],
  [
    own('::', '::'),
    [REMOTE, member('n3', '::1', '::ffff:127.0.0.1')],
    /^n3's peer address n3.example:7701 resolves to the loopback address ::1, but that of n2 does not/,
  ],
])('names the cause for %j', (self, others, warning) => {
  expect(loopbackWarnings(self, others)).toEqual([expect.stringMatching(warning)])
})

test.each([
  ['a single node', own('127.0.0.1', '127.0.0.1'), []],
  ['a cluster on one machine', own('localhost', '::1'), [member('n2', '127.0.0.2'), member('n3', '::1')]],
  ['a cluster on several machines', own('0.0.0.0', '0.0.0.0'), [REMOTE, member('n3', '2001:db8::3')]],
  ['a name that does not resolve', own('127.0.0.1', '127.0.0.1'), [member('n2')]],
  ['a name with both kinds of address', own('::', '::'), [REMOTE, member('n3', '127.0.1.1', '192.0.2.3')]],
])('does not warn about %s', (_, self, others) => {
  expect(loopbackWarnings(self, others)).toEqual([])
})

test('a failed lookup does not hide the results of the others', async () => {
  const { resolver, lookups } = scriptedResolver(realClock)
  const resolving = resolveMembers(resolver, [member('n2'), member('n3')])
  lookups[0].finish(addresses('192.0.2.2'))
  lookups[1].finish(new Error('not found'))
  expect(await resolving).toEqual([REMOTE, member('n3')])
})

test('the transport logs the warning when it starts', async () => {
  const cluster = await TestCluster.open(2)
  onTestFinished(() => cluster.close())
  const { resolver, lookups } = scriptedResolver(realClock)
  const members = cluster.members.map((each) => ({ ...each, peer: each.peer.replace('127.0.0.1', each.name) }))
  const { logger } = await cluster.start(1, { resolver, members })
  // This is not a loopback address, but connections to it stay on this machine.
  lookups[0].finish(addresses('0.0.0.0'))
  await until('the cause is logged', () => logger.warnings.some((line) => line.includes('loopback address 127.0.0.1')))
})
