// Tests the definition of loopback, which decides whether a node may run without accounts.
import { expect, it } from 'vitest'
import { isLoopback, isLoopbackUrl } from '../../src/lib/loopback.ts'

const LOOPBACK = [
  'localhost',
  '127.0.0.1',
  '127.255.0.9',
  '::1',
  '0:0:0:0:0:0:0:1',
  '::ffff:127.0.0.1',
  '::ffff:7f00:1',
]
const ADDRESSES = ['0.0.0.0', '10.0.0.1', '::', '::ffff:10.0.0.1', '::127.0.0.1', 'fe80::1%eth0', '127.0.0.256']
const NAMES = ['', '127.example.com', 'localhost.example.com', 'app.localhost']

const urlOf = (host: string): string => `http://${host.includes(':') ? `[${host}]` : host}:7700`

it.each(LOOPBACK)('%j is a loopback host', (host) => {
  expect([isLoopback(host), isLoopbackUrl(urlOf(host))]).toEqual([true, true])
})

it.each([...ADDRESSES, ...NAMES])('%j is not a loopback host', (host) => {
  expect([isLoopback(host), isLoopbackUrl(urlOf(host))]).toEqual([false, false])
})
