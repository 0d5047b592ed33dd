// The records of the jobs that `runOnce` has completed. For the job `report`, the store holds:
//
//   cron/report/2026-12-22   a marker for each completed run
//   cron/report/             where the search for old markers continues, if they fill more than one page
//
// Markers have no TTL, because each would take a lease. Instead, a run removes the old ones from one page of keys.
// A marker without `rememberMs` is removed only to limit the space that its job takes.
import { isCount, isObject } from '../../lib/objects.ts'
import type { ClientCore } from '../core.ts'
import { pause } from '../connection/pause.ts'
import { isOutage } from '../connection/supervisor.ts'
import { backoffMs } from '../connection/timing.ts'
import { SYSTEM_CLOCK } from '../connection/transport.ts'
import type { Entry } from '../entries/entry.ts'
import { countKeys, pageRequest } from '../keys/listing.ts'
import { put } from '../keys/writes.ts'
import type { CallOptions } from '../options/options.ts'
import { op, when } from '../transactions/txn-steps.ts'
import { Txn } from '../transactions/txn.ts'
import type { Lock } from './lock.ts'

interface Marker {
  readonly rememberMs: number | undefined
  /** When it was written, according to its client. */
  readonly atMs: number | undefined
}

/** The removal of a page must fit in one transaction. */
const PAGE_SIZE = 100
/** A marker without `rememberMs` is removed only if it is older than this, and its job has more than this many. */
const DEFAULT = { rememberMs: 7 * 86_400_000, markers: 100_000 } as const
const JSON_TYPE = { contentType: 'application/json' }

/** Only exactly this text is a marker. */
const markerText = ({ rememberMs, atMs }: Marker): string => JSON.stringify({ runOnce: true, rememberMs, atMs })

const isOptionalCount = (value: unknown): value is number | undefined => value === undefined || isCount(value)

/** Returns undefined for a key of the application, which counts as a completed run but is never changed. */
function parseMarker({ value, lease }: Entry): Marker | undefined {
  const text = Buffer.from(value).toString()
  let json: unknown
  try {
    json = JSON.parse(text)
  } catch {
    return undefined
  }
  if (!isObject(json) || lease !== undefined) return undefined
  const { rememberMs, atMs } = json
  if (!isOptionalCount(rememberMs) || !isOptionalCount(atMs)) return undefined
  return markerText({ rememberMs, atMs }) === text ? { rememberMs, atMs } : undefined
}

/** Undefined in simulated time, which the system clock does not follow. */
const localTimeMs = (core: ClientCore): number | undefined =>
  core.context.clock === SYSTEM_CLOCK ? Date.now() : undefined

/** Retries for as long as the lock is held, so that a short outage does not repeat the job. */
export async function writeMarker(
  core: ClientCore,
  key: string,
  rememberMs: number | undefined,
  fence: Lock,
  call: CallOptions,
): Promise<void> {
  const text = markerText({
    rememberMs: rememberMs && Math.min(rememberMs, Number.MAX_SAFE_INTEGER),
    atMs: localTimeMs(core),
  })
  for (let attempt = 0; ; attempt++) {
    try {
      return void (await put(core, key, text, { ...call, ...JSON_TYPE, fence }))
    } catch (error) {
      if (!isOutage(error) || fence.signal.aborted) throw error
    }
    await pause(core.context, backoffMs(attempt, 0, core.context.prng), fence.signal)
  }
}

/** Restarts a marker's time if half of it has passed. Rejects if the marker has changed since it was read. */
export async function renewMarker(core: ClientCore, entry: Entry, call: CallOptions): Promise<void> {
  const marker = parseMarker(entry)
  const atMs = localTimeMs(core)
  const nowMs = atMs ?? core.context.clock.wallMs?.()
  const writtenMs = (atMs === undefined ? undefined : marker?.atMs) ?? entry.modifiedAt?.getTime()
  if (marker === undefined || nowMs === undefined || writtenMs === undefined) return
  if (nowMs - writtenMs < (marker.rememberMs ?? DEFAULT.rememberMs) / 2) return
  await put(core, entry.key, markerText({ ...marker, atMs }), { ...call, ...JSON_TYPE, ifRevision: entry.revision })
}

/** `rememberMs` is the option of the call that has just written the marker `newest`. */
export async function removeOldMarkers(
  core: ClientCore,
  prefix: string,
  newest: string,
  rememberMs: number | undefined,
  call: CallOptions,
): Promise<void> {
  const [marker, position] = await Promise.all([core.get(newest, call), core.get(prefix, call)])
  // The position is the slot of the last key that was examined. The range starts right after that key.
  const start = Buffer.from(prefix)
  const from = Buffer.concat([start, position?.value ?? Buffer.of(), Buffer.of(0)])
  const to = prefix.replace(/\/$/, '0')
  const { entries, cursor } = await core.run(pageRequest(core, { from, to, limit: PAGE_SIZE }), call)
  const ageOf = (entry: Entry): number => ageMs(entry, marker?.modifiedAt, localTimeMs(core))
  const aged = entries.filter((entry) => ageOf(entry) > (parseMarker(entry)?.rememberMs ?? DEFAULT.rememberMs))
  const old = aged.filter((entry) => hasExpired(entry, ageOf(entry), rememberMs))
  const spare = aged.filter((entry) => !old.includes(entry))
  if (spare.length > 0) {
    const count = await countKeys(core, { ...call, from: `${prefix}\0`, to })
    old.push(...spare.slice(0, Math.max(0, count - old.length - DEFAULT.markers)))
  }
  const last = cursor === undefined ? undefined : entries.at(-1)
  if (old.length === 0 && last === undefined && position === undefined) return
  const move = last === undefined ? op.delete(prefix) : op.put(prefix, Buffer.from(last.key).subarray(start.length))
  const unchanged = old.map((entry) => when(entry.key).isUnchanged(entry))
  await new Txn(core, unchanged, [move, ...old.map(({ key }) => op.delete(key))], []).commit(call)
}

/**
 * Whether an old marker goes regardless of their number. Releases before 0.14.0 stored their default like the option,
 * so such a marker expires only once it is also older than the caller's `rememberMs`.
 */
function hasExpired(entry: Entry, markerAgeMs: number, calledWithMs = Infinity): boolean {
  const { rememberMs } = parseMarker(entry)!
  return rememberMs === DEFAULT.rememberMs ? markerAgeMs > calledWithMs : rememberMs !== undefined
}

/** The clocks of the leader and of the clients must agree, so that a single wrong clock removes nothing early. */
function ageMs(entry: Entry, leaderTime: Date | undefined, localMs: number | undefined): number {
  const marker = parseMarker(entry)
  if (marker === undefined || entry.modifiedAt === undefined || leaderTime === undefined) return 0
  const localAgeMs = marker.atMs === undefined || localMs === undefined ? Infinity : localMs - marker.atMs
  return Math.min(leaderTime.getTime() - entry.modifiedAt.getTime(), localAgeMs)
}
