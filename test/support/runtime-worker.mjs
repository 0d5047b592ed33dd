// Uses the built client over TLS in Bun or Deno. It prints `ready`, and continues once the leader has been killed.
// Arguments: the endpoints, and the file of the certificate authority.
import assert from 'node:assert/strict'
import process from 'node:process'
import { Client } from '../../dist/bundle/client.js'

const [endpoints, ca] = process.argv.slice(2)
const untrusting = new Client({ endpoints, timeoutMs: 1_000 })
await assert.rejects(untrusting.get('count'))
await untrusting.close()

const client = new Client({ endpoints, tls: { ca }, timeoutMs: 60_000 })
const key = `count/${process.pid}`
const watcher = client.watch({ key })
await watcher.ready
const lock = await client.lock(key, { ttlMs: 120_000 })
await client.put(key, '0', { fence: lock })
const leader = client.leaderName
console.log('ready')

let count = 0
while ((client.leaderName ?? leader) === leader) assert.equal((await client.add(key)).value, BigInt(++count))
await client.transaction(async (tx) => tx.put(key, `${(await tx.get(key)).value.toString()} done`), { fence: lock })
const seen = []
for await (const { entry } of watcher) if (seen.push(entry.text()) === count + 2) break
assert.deepEqual(seen, [...Array.from({ length: count + 1 }, (_, at) => String(at)), `${count} done`])
await lock.release()
await client.close()
console.log('passed')
