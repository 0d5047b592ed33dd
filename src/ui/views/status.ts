// Status shown on every view: the cluster's health, and warnings when the displayed data is out of date.
import type { ComponentChildren } from 'preact'
import { clock } from '../components/clock.ts'
import { html } from '../components/html.ts'
import { useObservable } from '../components/store.ts'
import { ageOf } from '../model/clock-reading.ts'
import { duration, type HealthLevel } from '../model/format.ts'
import { headlineOf } from '../model/headline.ts'
import { staleness, useHealth } from '../api-client/health.ts'
import { storeList } from '../api-client/stores.ts'

/** Wraps the active view, and dims it while the node is unreachable. */
export const Main = ({ children }: { children?: ComponentChildren }) =>
  html`<main class=${useHealth().failure === undefined ? '' : 'old'}>${children}</main>`

/** A short summary of the cluster's health that links to the Cluster view. */
export function ClusterBadge() {
  const { isCurrent, failure, ageMs, status, cluster, checks } = useHealth()
  const stores = useObservable(storeList)?.stores
  if (failure !== undefined) return html`<${BadgeLink} health="bad" text=${`No response for ${duration(ageMs)}`} />`
  // There is no current data yet, because the page has just loaded or the tab was suspended.
  if (!isCurrent || status === undefined) return html`<span class="state"></span>`
  if (cluster === undefined)
    return html`<${BadgeLink}
      health=${status.leader === null ? 'bad' : 'good'}
      text=${status.leader === null ? 'No leader' : `Leader: ${status.leader.name}`}
    />`
  const { health, text, meaning } = headlineOf(cluster, { status, checks, stores })
  return html`<${BadgeLink} health=${health} text=${text} title=${`${meaning} Connected to ${status.name}.`} />`
}

const BadgeLink = ({ health, text, title = text }: { health: HealthLevel; text: string; title?: string }) => html`
  <a class="state" href="#/cluster/" title=${title}><i class=${`dot ${health}`}></i><span>${text}</span></a>
`

/**
 * Warns that the node is unreachable, has no quorum or is behind. Only the first sentence is an alert, so that
 * screen readers do not announce every update of the age.
 */
export function Banner() {
  const { failure, ageMs, status, cluster } = useHealth()
  const stale = useObservable(staleness)
  const now = useObservable(clock)
  const staleMs = stale === undefined ? 0 : stale.ageMs + ageOf(stale.at, now)
  if (failure !== undefined) {
    const others = cluster?.members.filter(({ name, url }) => name !== status?.name && url !== null) ?? []
    return html`<p class="banner bad">
      <b role="alert">${failure}</b>
      <span
        >${`The data shown is ${duration(Math.max(ageMs, staleMs))} old. Your edits are kept while the UI reconnects.`}</span
      >
      ${others.map(({ name, url }) => html`<a href=${url} target="_blank" rel="noreferrer">Open ${name}</a>`)}
    </p>`
  }
  if (stale === undefined) return null
  const age = staleMs < 1_000 ? '' : `, ${duration(staleMs)} old`
  const hasLeader = status?.leader !== null && cluster?.tolerance !== null
  return html`<p class="banner">
    <b role="alert"
      >${hasLeader ? 'This node is behind the cluster.' : 'There is no quorum, so writes are unavailable.'}</b
    >
    <span>${`Showing the local data of ${status?.name ?? 'this node'}${age}.`}</span>
  </p>`
}
