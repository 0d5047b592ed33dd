// The Live view: a pausable watch on a prefix.
import { useEffect, useMemo, useState } from 'preact/hooks'
import { html } from '../components/html.ts'
import { IconButton } from '../components/icons.ts'
import { KeyName } from '../components/key-name.ts'
import { List } from '../components/list.ts'
import { navigate, route } from '../components/router.ts'
import { PrefixInput } from '../components/prefix-input.ts'
import { useObservable } from '../components/store.ts'
import { parentOf, type UiKey } from '../model/key-names.ts'
import { count, plural } from '../model/format.ts'
import { readChangeTime } from '../api-client/history.ts'
import { PrefixWatch, type LiveChange, type LiveGap } from '../api-client/watch.ts'
import { useInitialFolder } from './login.ts'
import { Outdated, useFollowed } from './outdated.ts'

/** Maximum number of changes kept in the list. */
const CHANGES_MAX = 5_000
const POLL_MS = 400

type Row = (LiveChange | LiveGap) & { readonly id: string }

class Feed {
  readonly watch: PrefixWatch
  /** Newest first. */
  rows: readonly Row[] = []
  changeCount = 0
  #lastId = 0

  constructor(prefix: UiKey) {
    this.watch = new PrefixWatch(prefix, (items) => {
      if (items.length === 0) return
      this.changeCount += items.filter(({ kind }) => kind !== 'gap').length
      const rows = items.slice(-CHANGES_MAX).map((item) => Object.assign(item, { id: String(++this.#lastId) }))
      this.rows = [...rows.toReversed(), ...this.rows].slice(0, CHANGES_MAX)
    })
  }
}

/** It outlives the view, which continues where it left off. */
let lastFeed: Feed | undefined

export function Live() {
  const { prefix } = useObservable(route)
  const [isPaused, setPaused] = useState(false)
  const feed = useMemo(() => (lastFeed = lastFeed?.watch.prefix === prefix ? lastFeed : new Feed(prefix)), [prefix])
  const [clearings, setClearings] = useState(0)
  const { found, failure } = useFollowed(
    (signal) => feed.watch.catchUp(signal).then((isLive) => isLive && feed),
    [feed],
    POLL_MS,
  )
  // While the view is paused, changes are still collected, but the displayed list is not updated.
  const { rows, changeCount } = useMemo(
    () => ({ rows: feed.rows, changeCount: feed.changeCount }),
    [feed, clearings, isPaused || feed.rows],
  )
  const clear = (): void => {
    feed.rows = []
    feed.changeCount = 0
    setClearings(clearings + 1)
  }
  useInitialFolder()
  const state =
    failure !== '' ? 'Interrupted' : found === feed ? 'Live' : found === false ? 'Catching up …' : 'Connecting …'
  return html`
    <section class="page live">
      <div class="tools">
        <${PrefixInput} view="live" prefix=${prefix} placeholder="Filter by prefix" />
        <span class="hint" role="status">${isPaused ? 'Paused' : state}</span>
        <${IconButton}
          icon=${isPaused ? 'play' : 'pause'}
          label=${isPaused ? 'Resume' : 'Pause'}
          isOn=${isPaused}
          onClick=${() => setPaused(!isPaused)}
        />
        <${IconButton} icon="trash" label="Clear the list" onClick=${clear} />
      </div>
      ${rows.length > 0 && html`<${Outdated} failure=${failure} />`}
      <${List}
        label="changes"
        subject=${prefix}
        items=${rows}
        idOf=${({ id }: Row) => id}
        onOpen=${(row: Row) => row.kind !== 'gap' && navigate({ view: 'keys', prefix: parentOf(row.key), key: row.key })}
        render=${(row: Row) => (row.kind === 'gap' ? html`<b class="gap" title=${row.reason}>${row.reason}</b>` : html`<${ChangeRow} change=${row} />`)}
        empty=${failure || 'Changes appear here as they happen.'}
      />
      <footer class="note">
        ${plural(changeCount, 'change')}${changeCount > rows.length ? `, showing the last ${count(rows.length)}` : ''}
      </footer>
    </section>
  `
}

function ChangeRow({ change: { kind, key, revision, value, atMs } }: { change: LiveChange }) {
  const [timeMs, setTime] = useState(atMs)
  useEffect(() => {
    const controller = new AbortController()
    // Without a result, the row shows that its time is unknown.
    if (atMs === undefined) readChangeTime(key, revision, controller.signal).then(setTime, () => {})
    return () => controller.abort()
  }, [])
  const time = timeMs === undefined ? '–' : new Date(timeMs).toLocaleTimeString([], { hourCycle: 'h23' })
  return html`
    <span class="hint number time">${time}</span>
    <span class="hint number revision">r${revision}</span>
    <span class=${`kind ${kind}`}>${kind}</span>
    <${KeyName} name=${key} />
    <span class="value">${value}</span>
  `
}
