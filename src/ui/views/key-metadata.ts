// The metadata line of a key: last change, revision, version, size, content type and TTL.
import { useMemo } from 'preact/hooks'
import { clock, now } from '../components/clock.ts'
import { html } from '../components/html.ts'
import { useObservable } from '../components/store.ts'
import { ageOf } from '../model/clock-reading.ts'
import { age, count, duration, size } from '../model/format.ts'
import type { LoadedKey } from '../model/key-edit.ts'
import { useHealth } from '../api-client/health.ts'
import { nodeNow } from '../api-client/request.ts'

interface Props {
  readonly entry: LoadedKey | undefined
  readonly isNew: boolean
  /** The status of a write in progress. Empty if there is none. */
  readonly waiting: string
}

export function KeyMetadata({ entry, isNew, waiting }: Props) {
  if (waiting !== '') return html`<p class="metadata" role="status"><b>${waiting}</b></p>`
  if (entry === undefined)
    return html`<p class="metadata">
      ${isNew ? 'Saving creates the key.' : 'This key does not exist. Saving creates it.'}
    </p>`
  const { revision, version, value, contentType, origin, ttlMs } = entry
  return html`<p class="metadata">
    ${origin.atMs !== undefined && html`<${Age} atMs=${origin.atMs} by=${origin.by} />`}
    <span>revision ${revision}</span>
    <span>version ${count(version)}</span>
    <span>${size(value.length)}</span>
    ${contentType !== '' && html`<span>${contentType}</span>`}
    ${ttlMs !== undefined && html`<${TimeLeft} ms=${ttlMs} />`}
  </p>`
}

/** Shows when the key was last changed, and by whom. */
function Age({ atMs, by }: { atMs: number; by: string }) {
  useObservable(clock)
  const elapsed = age(nodeNow() - atMs)
  const when = elapsed === 'now' ? 'changed just now' : `changed ${elapsed} ago`
  return html`<span title=${new Date(atMs).toLocaleString()}>${by === '' ? when : `${when} by ${by}`}</span>`
}

/** Counts down the remaining TTL of a lease. */
export function TimeLeft({ ms }: { ms: number }) {
  const start = useMemo(now, [ms])
  const left = Math.max(0, ms - ageOf(start, useObservable(clock)))
  // Hide the countdown while the node is unreachable, because the lease may have been renewed.
  if (useHealth().failure !== undefined) return null
  return html`<span class="number">${left < 1_000 ? 'expiring' : `expires in ${duration(left)}`}</span>`
}
