// Detection of the memory limit, with simulated cgroup files.
import { expect, it } from 'vitest'
import { containerLimit, usesGlibc } from '../../src/platform/memory.ts'

const [LOW, HIGH] = [2 ** 27, 2 ** 29]
const V1 = '5:cpu:/other\n4:memory:/a/b\n0::/\n'
const V2 = '0::/a/b\n'

it.each([
  ['no cgroups', '', {}, Infinity],
  ['v1 without a limit', V1, { 'memory/a/b/memory.limit_in_bytes': '9223372036854771712' }, Infinity],
  [
    'v1 with a reservation',
    V1,
    { 'memory/a/b/memory.limit_in_bytes': HIGH, 'memory/a/b/memory.soft_limit_in_bytes': LOW },
    HIGH,
  ],
  ['v1 mounted at its own group, as in Docker', V1, { 'memory/memory.limit_in_bytes': HIGH }, HIGH],
  ['v1 with a hidden parent', V1, { 'memory/memory.stat': `rss 1\nhierarchical_memory_limit ${LOW}` }, LOW],
  ['v1 with combined controllers', '4:cpu,memory:/a\n', { 'memory/a/memory.limit_in_bytes': LOW }, LOW],
  ['v2 with only a reservation', V2, { 'a/b/memory.max': 'max', 'a/b/memory.low': LOW }, Infinity],
  ['v2 in a namespace', '0::/\n', { 'memory.max': HIGH }, HIGH],
  ['v2 with a smaller parent', V2, { 'a/b/memory.max': HIGH, 'a/memory.max': LOW }, LOW],
  ['v2 with throttling', V2, { 'a/b/memory.max': HIGH, 'a/b/memory.high': LOW }, LOW],
])('%s', (_name, membership, files, expected) => {
  const read = (path) =>
    path === '/proc/self/cgroup' ? membership : `${files[path.replace('/sys/fs/cgroup/', '')] ?? ''}\n`
  expect(containerLimit(read)).toBe(expected)
})

it.each([
  ['/usr/lib/x86_64-linux-gnu/libc.so.6', true],
  ['/usr/lib64/libc-2.28.so', true],
  ['/lib/ld-musl-x86_64.so.1', false],
  ['/usr/lib/x86_64-linux-musl/libc.so', false],
])('a process that maps %s uses glibc: %s', (library, expected) => {
  expect(usesGlibc(() => `7f00-7f26 r--p 00000000 fe:01 1234 ${library}\n`)).toBe(expected)
})
