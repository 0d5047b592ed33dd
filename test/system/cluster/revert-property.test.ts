// After reverting a prefix to a point in time, every reader sees what it saw then, or the revert fails before writing.
import { afterAll, beforeAll, expect, test } from 'vitest'
import { SINCE } from '../../../src/api/replay-rules.ts'
import { Client, op } from '../../../src/client/index.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { run } from '../../cli/data-harness.ts'
import { LOCAL, RealCluster, until } from '../../support/real-cluster.ts'
import { SEED } from '../../support/seed.ts'

const ROUNDS = Number(process.env['CASES'] ?? 24)
const DEFAULTS = { mail: { from: 0, smtp: { port: 0, tries: 0 } }, limit: 0 }

let cluster, client, url
beforeAll(async () => {
  cluster = await RealCluster.start({ nodes: 1, bin: LOCAL })
  url = cluster.nodes[0].url
  client = new Client({ endpoints: url, timeoutMs: 60_000 })
  await until('history is recorded', async () => (await client.cluster()).clusterVersion >= SINCE.history)
})
afterAll(async () => {
  await client.close()
  await cluster.close()
})

const quorate = (...args) => run([...args, '--endpoints', url, '--timeout', '60s'])

async function fill(prefix, count, value = 'on') {
  for (let at = 0; at < count; at += 100) {
    const puts = Array.from({ length: Math.min(100, count - at) }, (_, nth) => op.put(`${prefix}${at + nth}`, value))
    await client
      .txn()
      .then(...puts)
      .commit()
  }
}

async function contents(prefix) {
  const found = {}
  for await (const entry of client.list({ prefix, pageSize: 1_000 })) found[entry.key] = entry.text()
  return found
}

async function change(prng, prefix) {
  // Few distinct values, so that keys are often rewritten with the value that they had.
  const number = () => prng.between(1, 2)
  const values = {
    mail: () => ({ from: number(), smtp: { port: number() } }),
    'mail/smtp': () => ({ port: number(), tries: number() }),
    'mail/smtp/port': number,
    'mail/from': number,
    'mail-x': number,
    limit: number,
  }
  const names = new Set(Array.from({ length: prng.between(1, 2) }, () => prng.pick(Object.keys(values))))
  const steps = [...names].map((name) =>
    prng.chance(1, 6) ? op.delete(prefix + name) : op.put(prefix + name, JSON.stringify(values[name]())),
  )
  await client
    .txn()
    .then(...steps)
    .commit()
  if (prng.chance(1, 3)) await client.put('unrelated', 'x').then(() => client.delete('unrelated'))
}

/** Each returns the error code, or undefined after a success. */
const INTERFACES = {
  client: (prefix, to) =>
    client.revert({ prefix }, { to, batches: true }).then(
      () => undefined,
      (error) => error.code,
    ),
  async cli(prefix, to) {
    const { exitCode, stdout, stderr } = await quorate('revert', prefix, '--to', `r${to}`, '--yes', '--json')
    return exitCode === 0 ? undefined : (/COMPACTED/.exec(stdout + stderr)?.[0] ?? stderr)
  },
  async http(prefix, to) {
    const body = JSON.stringify({ prefix, to: `r${to}`, batches: true })
    return (await (await fetch(`${url}/v1/revert`, { method: 'POST', body })).json()).code
  },
}

test(`keys and settings read as they did then, seed ${SEED}`, { timeout: 600_000 }, async () => {
  const prng = new Prng(`revert ${SEED}`)
  for (let round = 0; round < ROUNDS; round++) {
    const prefix = `round${round}/`
    const settingsNow = async () => {
      await using settings = await client.settings(prefix, DEFAULTS)
      return settings.values
    }
    await using running = await client.settings(prefix, DEFAULTS)
    if (prng.chance(1, 4)) await fill(`${prefix}bulk/`, 150)
    for (let count = prng.between(2, 8); count > 0; count--) await change(prng, prefix)
    const { revision: to } = await client.put('unrelated-mark', 'x')
    const [keys, values] = [await contents(prefix), await settingsNow()]
    for (let count = prng.between(1, 5); count > 0; count--) await change(prng, prefix)
    if (prng.chance(1, 4)) await client.deleteRange({ prefix })
    const compactAt = prng.pick([undefined, undefined, undefined, to, to + 1])
    const { revision } = await client.put('unrelated-mark', 'y')
    if (compactAt !== undefined) await client.compact(compactAt)
    const dryRun = await client.revert({ prefix }, { to, batches: true, dryRun: true }).catch((error) => error)
    const code = await Object.values(INTERFACES)[round % 3](prefix, to)
    const latest = (await client.get('unrelated-mark')).storeRevision
    expect(code, prefix).toBe(compactAt > to ? 'COMPACTED' : undefined)
    expect(dryRun.code, prefix).toBe(code)
    expect(latest - revision, prefix).toBe(dryRun.transactions ?? 0)
    if (code !== undefined) continue
    expect(await contents(prefix), prefix).toEqual(keys)
    expect(await settingsNow(), prefix).toEqual(values)
    await expect.poll(() => running.values).toEqual(values)
    expect((await client.revert({ prefix }, { to })).keys, prefix).toEqual([])
  }
})

test('a large folder needs the option batches, and resumes after an interruption', async () => {
  const range = { prefix: 'large/' }
  await fill('large/', 1_200)
  const to = (await client.deleteRange(range)).revision - 1
  for (const dryRun of [true, false])
    await expect(client.revert(range, { to, dryRun })).rejects.toMatchObject({ code: 'RANGE_TOO_LARGE' })
  expect((await client.diff(range, { since: to })).keys).toHaveLength(1_200)
  const stop = new AbortController()
  await expect(
    client.revert(range, { to, batches: true, signal: stop.signal, onProgress: () => stop.abort() }),
  ).rejects.toMatchObject({ code: 'ABORTED', outcome: 'unknown' })
  expect(await client.count(range)).toBe(1_024)
  const { stderr } = await quorate('revert', 'large/', '--to', `r${to}`, '--dry-run')
  expect(stderr).toContain('176 keys need 2 transactions')
  expect(await client.revert(range, { to, batches: true })).toMatchObject({ transactions: 2 })
  expect(await client.count(range)).toBe(1_200)
})

test('large values are split by size', async () => {
  for (let nth = 0; nth < 5; nth++) await client.put(`heavy/${nth}`, Buffer.alloc(1_048_576, nth))
  const to = (await client.deleteRange({ prefix: 'heavy/' })).revision - 1
  expect(await client.revert({ prefix: 'heavy/' }, { to, batches: true })).toMatchObject({ transactions: 3 })
  expect(Buffer.compare((await client.get('heavy/4')).value, Buffer.alloc(1_048_576, 4))).toBe(0)
})

test('excluded and leased keys are named, and cause no conflict', async () => {
  const { revision: to } = await client.put('busy/timeout', '30s')
  const { revision: ifRevision } = await client.put('busy/timeout', '30')
  await fill('busy/cache/', 1_100)
  await client.put('busy/session', 'x', { ttlMs: 600_000 })
  const result = await client.revert({ prefix: 'busy/' }, { to, ifRevision, except: ['busy/cache/'] })
  expect(result).toMatchObject({ keys: [{ key: 'busy/timeout' }], skipped: ['busy/session'], excludedCount: 1_100 })
  expect(result.excluded).toHaveLength(1_000)
})
