// Tests the image's listen addresses on hosts with IPv4, IPv6 or both. Each host is a network namespace.
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, it, type TestContext } from 'vitest'
import { temporaryDirectory } from '../../backup/schedule/test-source.ts'
import { programFor, skipWithoutNamespaces } from '../../support/programs.ts'
import { run } from '../../support/releases.ts'

const PROGRAM = fileURLToPath(new URL('../../support/wildcard-listeners.ts', import.meta.url))
const [IPV4, IPV6] = ['192.0.2.1', '2001:db8::1']
const ADD_IPV4 = `ip address add ${IPV4}/32 dev lo`
const ADD_IPV6 = `ip address add ${IPV6}/128 dev lo nodad`
const setIpv6 = (name: string): string => `echo 1 >/proc/sys/net/ipv6/${name}`

function withoutIpv6(context: TestContext): string {
  const library = join(temporaryDirectory(), 'no-ipv6.so')
  execFileSync(programFor(context, 'cc'), ['-shared', '-fPIC', 'test/support/no-ipv6.c', '-o', library])
  return `export LD_PRELOAD=${library}`
}

// Only Linux has network namespaces, and its kernel must support IPv6.
it.for([
  {
    host: 'dual-stack, with bindv6only',
    addresses: [IPV4, IPV6],
    setup: () => [ADD_IPV4, ADD_IPV6, setIpv6('bindv6only')],
  },
  { host: 'IPv6-only', addresses: [IPV6], setup: () => [ADD_IPV6] },
  { host: 'IPv4-only', addresses: [IPV4], setup: () => [ADD_IPV4, setIpv6('conf/all/disable_ipv6')] },
  { host: 'no IPv6 in the kernel', addresses: [IPV4], setup: (context) => [ADD_IPV4, withoutIpv6(context)] },
])('every listener is reachable: $host', async ({ addresses, setup }, context) => {
  skipWithoutNamespaces(context, ADD_IPV6)
  const script = ['ip link set lo up', ...setup(context), 'exec "$@"'].join(' && ')
  const hosts = addresses.map((address) => (address === IPV6 ? `[${address}]` : address))
  const program = [process.execPath, '--import', 'tsx', PROGRAM, ...hosts]
  const { stdout } = await run('unshare', ['-rn', 'sh', '-c', script, '-', ...program])
  expect(JSON.parse(stdout)).toEqual({
    main: ['n1'],
    store: ['orders.n1'],
    relay: ['orders.n1'],
    audited: addresses,
    outputs: addresses.map(() => 403),
    embedded: 'written',
  })
})
