// Tests that the built client keeps working against a real node while a test framework fakes the timers.
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { afterEach, expect, test } from 'vitest'
import { RealCluster } from '../../support/real-cluster.ts'

let cluster: RealCluster
afterEach(() => cluster.close())

// The timers are faked before the first request loads undici. If a call waits for one, the process exits with code 13.
const PROGRAM = `
import timers from 'node:timers'
import { Client } from 'quorate/client'
const never = () => ({ ref() {}, unref() {}, refresh() {} })
const fakes = { setTimeout: never, setImmediate: never, clearTimeout() {}, clearImmediate() {} }
Object.assign(timers, fakes)
Object.assign(globalThis, fakes, { queueMicrotask() {}, performance: { now: () => 0 } })
const client = new Client({ endpoints: process.argv[1], timeoutMs: 60000 })
for (let round = 0; round < 3; round++) await client.put('a', String(round))
const value = (await client.get('a')).text()
const { code } = await client.get('a', { minRevision: 1e9, timeoutMs: 200 }).catch((error) => error)
await client.close()
console.log(value, code)
`

test('calls, timeouts and close work under fake timers', async () => {
  cluster = await RealCluster.start({ nodes: 1 })
  const args = ['--input-type=module', '--eval', PROGRAM, cluster.urls[0]]
  const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: 100_000 })
  expect(stdout).toMatch(/^2 (TIMEOUT|TOO_STALE)\n$/)
})
