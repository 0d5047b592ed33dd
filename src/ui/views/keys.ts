// The Keys view: a list of folders and keys next to the open key.
import type { ComponentChild } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { focusEditor } from '../parts/editor.ts'
import { clock } from '../parts/clock.ts'
import { html } from '../parts/html.ts'
import { Icon, IconButton } from '../parts/icons.ts'
import { focusList, List } from '../parts/list.ts'
import { tell } from '../parts/notices.ts'
import { go, place } from '../parts/place.ts'
import { COMMAND_KEY } from '../parts/platform.ts'
import { PrefixInput } from '../parts/prefix-input.ts'
import { useStore } from '../parts/store.ts'
import { folderOf, labelOf, parentOf, spellingsOf, stepTo } from '../pure/names.ts'
import type { KeyName } from '../pure/names.ts'
import type { Origin } from '../pure/past.ts'
import { age, shortSize } from '../pure/words.ts'
import { currentFacts } from '../server/keys.ts'
import type { Row } from '../server/listing.ts'
import { messageOf, nodeNow } from '../server/request.ts'
import { useListing } from './key-listing.ts'
import type { Listing } from './key-listing.ts'
import { FolderHistory } from './folder-history.ts'
import { KeyPanel } from './key-panel.ts'
import { Welcome } from './welcome.ts'

/** Opens the key with the typed name. Resolves with false if there is no such key. */
async function openNamed(typed: KeyName): Promise<boolean> {
  for (const name of spellingsOf(typed)) {
    const { revision } = await currentFacts(name)
    // The user has navigated elsewhere in the meantime.
    if (place.value.prefix !== typed) return true
    if (revision === 0) continue
    go({ view: 'keys', prefix: parentOf(name), key: name }, { isStep: false })
    return true
  }
  return false
}

/** Handles Enter in the prefix input: opens the key if it exists, then focuses the list. */
const jump = (typed: KeyName): void => {
  openNamed(typed)
    .then(() => focusList())
    .catch((error: unknown) => tell(messageOf(error), { isError: true }))
}

/** Opens the key when a link has a key name in the prefix position. */
function useLinks(): void {
  useEffect(() => {
    const follow = (): void => {
      const { view, prefix, key } = place.value
      if (view === 'keys' && key === undefined && !/^$|\/$/.test(prefix)) openNamed(prefix).catch(() => {})
    }
    follow()
    addEventListener('hashchange', follow)
    return () => removeEventListener('hashchange', follow)
  }, [])
}

const isEmptyStore = ({ prefix, text, rows, failure }: Listing): boolean =>
  prefix === '' && text === '' && rows.length === 0 && failure === ''

export function Keys() {
  const { prefix, key, isPast = false } = useStore(place)
  const [text, setText] = useState('')
  /** The initial name of the key being created. Undefined if no key is being created. */
  const [created, create] = useState<KeyName>()
  const listing = useListing(prefix, text)
  useLinks()
  useEffect(() => setText(''), [prefix])
  const folder = folderOf(prefix)
  const show = (next: KeyName | undefined): void => {
    create(undefined)
    go({ view: 'keys', prefix, key: next })
  }
  const showPast = (next: boolean): void => go({ view: 'keys', prefix, key, isPast: next })
  const isNew = created !== undefined
  const isWelcome = listing !== undefined && isEmptyStore(listing)
  return html`
    <div class=${isNew || isWelcome || isPast || key !== undefined ? 'split open' : 'split'}>
      <section class="side" aria-label="Keys">
        <${Tools} prefix=${prefix} text=${text} onText=${setText} onCreate=${() => create(folder)} />
        <${KeyList} listing=${listing} open=${isNew ? undefined : key} onOpen=${show} onCreate=${create} />
        <footer class="note">${listing?.note}</footer>
      </section>
      <section class="main" aria-label="Value">
        ${
          isNew || key !== undefined
            ? html`<${KeyPanel}
                key=${isNew ? '' : key}
                name=${isNew ? undefined : key}
                firstName=${created ?? ''}
                onClose=${() => show(undefined)}
                onSaved=${show}
                isPast=${isPast && !isNew}
                onPast=${showPast}
              />`
            : isPast
              ? html`<${FolderHistory} key=${prefix} prefix=${prefix} onClose=${() => showPast(false)} />`
              : isWelcome
                ? html`<${Welcome} onCreate=${() => create('')} />`
                : html`<div class="empty">
                    <${Icon} name="keys" />
                    <span>Open a key to see its value.</span>
                    <button type="button" onClick=${() => showPast(true)}>Who changed what here?</button>
                    <span class="keyboard"
                      ><kbd>${COMMAND_KEY} K</kbd> jumps to any key, lock or node. <kbd>?</kbd> lists the others.</span
                    >
                  </div>`
        }
      </section>
    </div>
  `
}

/** Returns the value that preceded the current one. */
function usePrevious<T>(value: T): T {
  const seen = useRef({ now: value, before: value })
  if (seen.current.now !== value) seen.current = { now: value, before: seen.current.now }
  return seen.current.before
}

interface KeyListProps {
  readonly listing: Listing | undefined
  /** The open key. */
  readonly open: KeyName | undefined
  readonly onOpen: (name: KeyName) => void
  readonly onCreate: (name: KeyName) => void
}

const NO_ROWS: readonly Row[] = []

function KeyList({ listing, open, onOpen, onCreate }: KeyListProps) {
  const { prefix = '', text = '', rows = NO_ROWS, loadMore } = listing ?? {}
  const left = usePrevious(prefix)
  const choose = ({ name, entry }: Row): void => {
    if (entry === undefined) go({ view: 'keys', prefix: name })
    else if (name === open) focusEditor()
    else onOpen(name)
  }
  const leave = (): void => {
    if (prefix !== '') go({ view: 'keys', prefix: parentOf(prefix) })
  }
  const folder = text === '' ? folderOf(prefix) : prefix
  return html`<${List}
    label="keys"
    subject=${`${prefix}\n${text}`}
    items=${rows}
    idOf=${({ name }: Row) => name}
    start=${open ?? stepTo(left, prefix)}
    isSelected=${({ name }: Row) => name === open}
    onOpen=${choose}
    onLeave=${leave}
    onEnd=${loadMore}
    render=${(row: Row) => html`<${RowContent} row=${row} folder=${folder} />`}
    empty=${emptyTextOf(listing, onCreate)}
  />`
}

function emptyTextOf(listing: Listing | undefined, onCreate: (name: KeyName) => void): ComponentChild {
  if (listing === undefined) return 'Loading …'
  const { prefix, text, failure, isSearching } = listing
  if (failure !== '') return failure
  if (isSearching === true) return 'Looking …'
  if (text !== '') return `No name${prefix === '' ? '' : ' here'} contains ${text}`
  if (prefix === '') return 'There are no keys yet.'
  return html`
    <span>No key begins with ${labelOf(prefix)}</span>
    <button type="button" onClick=${() => onCreate(prefix)}>Create one</button>
  `
}

function RowContent({ row: { name, entry }, folder }: { row: Row; folder: KeyName }) {
  return html`
    <${Icon} name=${entry === undefined ? 'folder' : 'key'} />
    <span class="name" title=${labelOf(name)}>${labelOf(name.slice(folder.length)) || '(empty name)'}</span>
    ${
      entry !== undefined &&
      html`
        <span class="value">${entry.line}</span>
        ${entry.hasLease && html`<span title="It is deleted when its lease ends"><${Icon} name="clock" /></span>`}
        <span class="hint number bytes">${shortSize(entry.bytes)}</span>
        <${Age} origin=${entry} />
      `
    }
  `
}

function Age({ origin: { atMs, by, note } }: { origin: Origin }) {
  useStore(clock)
  if (atMs === undefined) return null
  const title = [new Date(atMs).toLocaleString(), by, note].filter((part) => part !== '').join(', ')
  return html`<span class="hint number age" title=${title}>${age(nodeNow() - atMs)}</span>`
}

interface ToolsProps {
  readonly prefix: KeyName
  readonly text: string
  readonly onText: (text: string) => void
  readonly onCreate: () => void
}

/** The toolbar: the prefix input, the search box, and the history and create buttons. */
function Tools({ prefix, text, onText, onCreate }: ToolsProps) {
  const { key, isPast } = useStore(place)
  const isOpen = isPast === true && key === undefined
  return html`
    <div class="tools">
      <${IconButton} icon="up" label="Up one folder" onClick=${() => go({ view: 'keys', prefix: parentOf(prefix) })} />
      <${PrefixInput} view="keys" prefix=${prefix} placeholder="All keys; type a folder or key" onEnter=${jump} />
      <label class="find">
        <${Icon} name="search" />
        <input
          data-find
          type="search"
          value=${text}
          placeholder="Find"
          aria-label="Find keys that contain"
          autocapitalize="off"
          autocomplete="off"
          spellcheck=${false}
          onInput=${(event: InputEvent) => onText((event.target as HTMLInputElement).value)}
          onKeyDown=${(event: KeyboardEvent) => event.key === 'Enter' && focusList()}
        />
      </label>
      <${IconButton}
        icon="clock"
        label="Who changed what here"
        isOn=${isOpen}
        onClick=${() => go({ view: 'keys', prefix, isPast: !isOpen })}
      />
      <${IconButton} icon="plus" label="New key" onClick=${onCreate} />
    </div>
  `
}
