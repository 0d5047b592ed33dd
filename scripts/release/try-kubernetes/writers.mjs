// The writers of scripts/try-kubernetes.sh, which runs this file in a pod of another namespace. After filling the store
// `orders`, each writer sends up to ten writes a second through the Service until /tmp/stop exists. It appends
// `ok KEY` or `failed KEY REASON` to /tmp/results for each of them.
import { randomBytes } from 'node:crypto'
import { appendFileSync, existsSync, writeFileSync } from 'node:fs'
import { Agent, request } from 'node:http'
import process from 'node:process'
import { setTimeout as sleep } from 'node:timers/promises'

const { SERVICE: host, STORE_MB: megabytes } = process.env
const { Client } = await import(process.env.CLIENT)
const client = new Client({ endpoints: `http://${host}:7700`, timeoutMs: 60_000 })
const orders = await client.store('orders')

/** Never retries. The long timeout keeps a slow machine from failing requests. */
const plainHttp = (port, agent) => (key) =>
  new Promise((resolve, reject) => {
    const path = `/v1/kv/${key}?timeout=25s`
    const options = { host, port, agent, method: 'PUT', path, signal: AbortSignal.timeout(30_000) }
    const onResponse = (response) => {
      let text = ''
      response.on('data', (chunk) => (text += chunk)).on('error', reject)
      response.on('end', () => (response.statusCode < 300 ? resolve() : reject(new Error(text))))
    }
    request(options, onResponse).on('error', reject).end('1')
  })

const WRITERS = {
  'main/keep-alive': plainHttp(7700, new Agent({ keepAlive: true })),
  'main/new-connection': plainHttp(7700, false),
  'main/client': (key) => client.put(key, '1'),
  'orders/keep-alive': plainHttp(7800, new Agent({ keepAlive: true })),
  'orders/new-connection': plainHttp(7800, false),
  'orders/client': (key) => orders.put(key, '1'),
}

async function run([name, put]) {
  for (let number = 0; !existsSync('/tmp/stop'); number++) {
    const key = `${name}/${number}`
    const result = await put(key).then(
      () => `ok ${key}`,
      (error) => `failed ${key} ${new Date().toISOString()} ${error.message}`,
    )
    appendFileSync('/tmp/results', `${result}\n`)
    if (number % 10 === 0) writeFileSync('/tmp/endpoints', client.endpoints.join('\n'))
    await sleep(100)
  }
}

for (let number = 0; number < Number(megabytes); number++) await orders.put(`large/${number}`, randomBytes(1_000_000))
await Promise.all(Object.entries(WRITERS).map(run))
await client.close()
writeFileSync('/tmp/stopped', '')
// The pod must keep running so that its results can be read.
setInterval(() => {}, 60_000)
