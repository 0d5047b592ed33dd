// The Live view: a pausable watch on a prefix.
import { useEffect, useRef, useState } from 'preact/hooks'
import { html } from '../components/html.ts'
import { IconButton } from '../components/icons.ts'
import { List } from '../components/list.ts'
import { navigate, route } from '../components/router.ts'
import { PrefixInput } from '../components/prefix-input.ts'
import { useObservable } from '../components/store.ts'
import { labelOf, parentOf, type UiKey } from '../model/key-names.ts'
import { count, plural } from '../model/format.ts'
import { watch, type LiveChange } from '../api-client/watch.ts'
import { useInitialFolder } from './login.ts'

/** Maximum number of changes kept in the list. */
const CHANGES_MAX = 5_000

export function Live() {
  const { prefix } = useObservable(route)
  const [isPaused, setPaused] = useState(false)
  const { changes, seen, isLive, failure, clear } = useChanges(prefix, isPaused)
  useInitialFolder()
  return html`
    <section class="page live">
      <div class="tools">
        <${PrefixInput} view="live" prefix=${prefix} placeholder="Filter by prefix" />
        <span class="hint" role="status">${isPaused ? 'Paused' : isLive ? 'Live' : 'Connecting …'}</span>
        <${IconButton}
          icon=${isPaused ? 'play' : 'pause'}
          label=${isPaused ? 'Resume' : 'Pause'}
          isOn=${isPaused}
          onClick=${() => setPaused(!isPaused)}
        />
        <${IconButton} icon="trash" label="Clear the list" onClick=${clear} />
      </div>
      <${List}
        label="changes"
        subject=${prefix}
        items=${changes}
        idOf=${({ revision, key }: LiveChange) => `${revision} ${key}`}
        onOpen=${({ key }: LiveChange) => navigate({ view: 'keys', prefix: parentOf(key), key })}
        render=${(change: LiveChange) => html`<${ChangeRow} change=${change} />`}
        empty=${failure || 'Changes appear here as they happen.'}
      />
      <footer class="note">
        ${plural(seen, 'change')}${seen > changes.length ? `, showing the last ${count(changes.length)}` : ''}
      </footer>
    </section>
  `
}

const ChangeRow = ({ change: { kind, key, revision, value, at } }: { change: LiveChange }) => html`
  <span class="hint number time">${new Date(at).toLocaleTimeString([], { hourCycle: 'h23' })}</span>
  <span class="hint number revision">r${revision}</span>
  <span class=${`kind ${kind}`}>${kind}</span>
  <span class="name">${labelOf(key)}</span>
  <span class="value">${value}</span>
`

/** While the view is paused, changes are still collected, but the displayed list is not updated. */
function useChanges(prefix: UiKey, isPaused: boolean) {
  const [shown, setShown] = useState<{ changes: readonly LiveChange[]; seen: number }>({ changes: [], seen: 0 })
  const [state, setState] = useState({ isLive: false, failure: '' })
  const newest = useRef<LiveChange[]>([])
  const seen = useRef(0)
  const clear = (): void => {
    newest.current = []
    seen.current = 0
    setShown({ changes: [], seen: 0 })
  }
  useEffect(() => {
    clear()
    const controller = new AbortController()
    void watch(prefix, controller.signal, {
      onChanges: (changes) => {
        seen.current += changes.length
        newest.current = [...changes.toReversed(), ...newest.current].slice(0, CHANGES_MAX)
      },
      onState: (isLive, failure) => setState({ isLive, failure }),
    })
    return () => controller.abort()
  }, [prefix])
  useEffect(() => {
    if (isPaused) return undefined
    // There can be thousands of changes per second, so render at most ten times per second.
    const timer = setInterval(
      () => setShown((last) => (last.seen === seen.current ? last : { changes: newest.current, seen: seen.current })),
      100,
    )
    return () => clearInterval(timer)
  }, [isPaused])
  return { ...shown, ...state, clear }
}
