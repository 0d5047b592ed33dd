// Requests that cover 100,000 names of 4 KiB, or past versions of unknown size. The steps run in this order.
import { createInterface } from 'node:readline'
import { once } from 'node:events'
import { get, request } from 'node:http'
import { setTimeout as delay } from 'node:timers/promises'
import { expect } from 'vitest'
import { bytes } from '../../../server/etcd/harness.ts'
import { until } from '../../../support/real-cluster.ts'

const HALF = 50_000
const LEASED = 10_000
const LEASE = '00000000000f0000'
/** LevelDB cannot shorten consecutive numbers, so its index holds these names in full. */
const nameOf = (prefix, nth) => `${prefix}${String(nth).padStart(5, '0')}`.padEnd(4_096, '-')
const times = (length, make) => Array.from({ length }, (_, nth) => make(nth))
const base64 = (text) => bytes(text).toString('base64')
const etcdRange = (half) => ({ key: base64(`long/${half}/`), range_end: base64(`long/${half}0`) })
const bodyOf = (steps) => `{"then":${JSON.stringify(steps)}}`
const txn = async (must, steps) => JSON.parse(await must('POST', '/v1/txn', bodyOf(steps)))
const read = async (must, target) => JSON.parse(await must('GET', target))

async function fill(must, prefix, count, more = {}) {
  const puts = (from) => times(125, (nth) => ({ put: { key: nameOf(prefix, from + nth), value: 'v', ...more } }))
  for (let from = 0; from < count; from += 125) await txn(must, puts(from))
}

/** On a busy machine, a write can outlast the longest timeout. Returns its response, with the revision after it. */
async function slowWrite(node, method, target, body?) {
  let response
  // The previous step may have left the node busy, or short of memory.
  await until(`${method} ${target} is admitted`, async () => {
    response = await node.http(method, `${target}${target.includes('?') ? '&' : '?'}timeout=60s`, body)
    const hasExpired = response.status === 504 && JSON.parse(response.text).outcome === 'not-applied'
    return response.status !== 429 && !hasExpired
  })
  for (;;) {
    const later = await node.http('POST', '/v1/txn?timeout=60s', bodyOf([{ delete: { key: 'none' } }]))
    if (later.status !== 504) return { ...JSON.parse(response.text), revision: JSON.parse(later.text).revision }
  }
}

/** Sends more concurrent requests than the node has open listings, so that some fail halfway. */
async function crowd(node, method, target, body?) {
  const send = async () => {
    const [response] = await once(request(node.url + target, { method, agent: false }).end(body), 'response')
    response.destroy()
    // On a busy machine, the time limit for headers can expire before the node has read them.
    if (response.statusCode === 408) return await send()
    expect([200, 429, 504]).toContain(response.statusCode)
  }
  await Promise.all(times(1_500, send))
}

/** The revision that deleted the keys under `long/a/`. */
let deletion
/** The point in time before the keys were stored. */
let empty

export const LONG_NAME_STEPS = {
  'lists large past versions that follow small ones': async ({ must, run }) => {
    await txn(
      must,
      times(42, (nth) => ({ put: { key: `past/a${nth}`, value: '' } })),
    )
    for (let nth = 0; nth < 128; nth++) await must('PUT', `/v1/kv/past/b${nth}`, Buffer.alloc(1_500_000))
    const { revision } = JSON.parse(await must('DELETE', '/v1/kv?prefix=past/'))
    await run('past', () => ({
      method: 'GET',
      target: `/v1/kv?prefix=past/&limit=1000&revision=${revision - 1}&timeout=60s`,
    }))
  },

  'serves many reverts below a large JSON object': async ({ node, must }) => {
    const value = JSON.stringify(Object.fromEntries(times(40_000, (nth) => [`k${nth}`, { a: {} }])))
    const { revision } = await txn(must, [{ put: { key: 'json/p', value } }, { put: { key: 'json/p/k1', value: '1' } }])
    await must('PUT', '/v1/kv/json/p/k1', '2')
    await crowd(node, 'POST', '/v1/revert', JSON.stringify({ prefix: 'json/', to: `r${revision}`, dryRun: true }))
  },

  // A purge keeps a second state open. Memory can then stay short, and the node rejects long names.
  'finishes the earlier purges': async ({ must }) => {
    while (!(await read(must, '/v1/purge')).complete) await delay(1_000)
  },

  'stores the keys': async ({ must }) => {
    empty = `r${(await txn(must, [{ put: { key: 'marker', value: '' } }])).revision}`
    await Promise.all([fill(must, 'long/a/', HALF), fill(must, 'long/b/', HALF)])
  },

  'serves many counts': ({ node }) => crowd(node, 'GET', '/v1/kv?prefix=long/a/00&countOnly'),

  'serves many diffs': ({ node }) => crowd(node, 'GET', `/v1/diff?prefix=long/a/00&since=${empty}&limit=1`),

  'serves many reverts that exclude all keys': ({ node }) =>
    crowd(node, 'POST', '/v1/revert', JSON.stringify({ prefix: 'long/a/00', to: empty, except: ['long/'] })),

  'serves many reverts with long lists of exceptions': ({ node }) => {
    const except = times(8_000, () => 'long/')
    return crowd(node, 'POST', '/v1/revert', JSON.stringify({ prefix: 'long/a/00', to: empty, except }))
  },

  'compares ranges': async ({ node, must }) => {
    const compares = [
      { prefix: 'long/a/', version: 1 },
      { prefix: 'long/b/', value: 'v' },
    ]
    const body = `{"if":${JSON.stringify(compares)},"then":[{"put":{"key":"compared","value":""}}]}`
    await slowWrite(node, 'POST', '/v1/txn', body)
    await must('GET', '/v1/kv/compared')
  },

  'deletes a range in a transaction': async ({ node }) => {
    deletion = (await slowWrite(node, 'POST', '/v1/txn', bodyOf([{ delete: { prefix: 'long/a/' } }]))).revision
  },

  'deletes a range': async ({ node }) => {
    expect((await slowWrite(node, 'DELETE', '/v1/kv?prefix=long/b/')).revision).toBeGreaterThan(deletion)
  },

  // The response precedes the replay of the journal, which the next start has to finish.
  'recovers from a crash after the deletion': ({ restart }) => restart(),

  'lists the deleted keys': async ({ must }) => {
    expect((await read(must, '/v1/kv?prefix=long/')).entries).toEqual([])
  },

  'delivers the deletion to a watch': async ({ node, run }) => {
    const target = `/v1/watch?prefix=long/a/&revision=${deletion}`
    const [input] = await once(get(node.url + target, { headers: { accept: 'application/x-ndjson' } }), 'response')
    let count = 0
    for await (const line of createInterface({ input })) {
      const { event, key, id } = JSON.parse(line)
      if (event !== 'delete') continue
      expect(key).toBe(nameOf('long/a/', count++))
      if (id === deletion) break
    }
    input.destroy()
    expect(count).toBe(HALF)
    await run('watches', () => ({ method: 'GET', target: `${target}&prev`, isStream: true }))
  },

  'cancels an etcd watch of the deletion': async ({ node }) => {
    const body = JSON.stringify({ create_request: { ...etcdRange('a'), start_revision: deletion } })
    const [input] = await once(request(`${node.url}/v3/watch`, { method: 'POST' }).end(body), 'response')
    let text = ''
    for await (const chunk of input) if ((text += chunk).includes('cancel_reason')) break
    expect(text).toContain(`"compact_revision":"${deletion + 1}"`)
  },

  'reads the history': async ({ must }) => {
    const { changes } = await read(must, '/v1/history?prefix=long/&limit=2')
    expect(changes.map(({ key }) => key)).toEqual([nameOf('long/b/', HALF - 1), nameOf('long/b/', HALF - 2)])
  },

  'reverts a batch': async ({ must }) => {
    await must('POST', '/v1/revert', JSON.stringify({ prefix: 'long/', to: `r${deletion - 1}`, batches: true }))
  },

  'revokes a lease': async ({ node, must }) => {
    await node.http('POST', '/v3/lease/grant', JSON.stringify({ ID: parseInt(LEASE, 16), TTL: 3_600 }))
    await fill(must, 'held/', LEASED, { lease: LEASE })
    await must('DELETE', `/v1/leases/${LEASE}`)
  },

  'drops a result with 100,000 names': async ({ node, must, restart }) => {
    await fill(must, 'read/', 10_000)
    // The earlier steps can leave the node short of memory for good. It would then reject this request unexecuted.
    await restart()
    const pages = times(100, (nth) => ({ get: { prefix: `read/0${nth % 10}`, limit: 1_000 } }))
    const { code, outcome } = await slowWrite(node, 'POST', '/v1/txn', bodyOf(pages))
    expect([code, outcome]).toEqual(['RANGE_TOO_LARGE', 'unknown'])
  },
}
