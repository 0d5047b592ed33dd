// The Keys view: a list of folders and keys next to the open key.
import type { ComponentChild } from 'preact'
import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import { messageOf } from '../../lib/errors.ts'
import { focusEditor } from '../components/editor.ts'
import { clock } from '../components/clock.ts'
import { html } from '../components/html.ts'
import { Icon, IconButton } from '../components/icons.ts'
import { KeyName } from '../components/key-name.ts'
import { focusList, List } from '../components/list.ts'
import { notify } from '../components/notifications.ts'
import { navigate, route } from '../components/router.ts'
import { COMMAND_KEY } from '../components/platform.ts'
import { PrefixInput } from '../components/prefix-input.ts'
import { useObservable } from '../components/store.ts'
import { folderOf, labelOf, parentOf, spellingsOf, childFolderOf, type UiKey } from '../model/key-names.ts'
import type { Attribution } from '../model/history.ts'
import { hashOf } from '../model/route.ts'
import { age, shortSize } from '../model/format.ts'
import { readMetadata } from '../api-client/keys.ts'
import type { KeyListRow } from '../api-client/listing.ts'
import { nodeNow } from '../api-client/request.ts'
import { BulkMenu } from './bulk-dialog.ts'
import { useListing, type KeyListing } from './key-listing.ts'
import { FolderHistory } from './folder-history.ts'
import { KeyPanel } from './key-panel.ts'
import { openSession, otherDrafts, type KeySession } from './key-session.ts'
import { useInitialFolder } from './login.ts'
import { Outdated } from './outdated.ts'
import { Welcome } from './welcome.ts'

/** Opens the key with the typed name. Resolves with false if there is no such key. */
async function openNamed(typed: UiKey): Promise<boolean> {
  for (const name of spellingsOf(typed)) {
    const { revision } = await readMetadata(name)
    // Stop if the user has navigated elsewhere in the meantime.
    if (route.value.prefix !== typed) return true
    if (revision === 0) continue
    navigate({ view: 'keys', prefix: parentOf(name), key: name }, { isStep: false })
    return true
  }
  return false
}

/** Handles Enter in the prefix input: opens the key if it exists, then focuses the list. */
const jump = (typed: UiKey): void => {
  openNamed(typed)
    .then(() => focusList())
    .catch((error: unknown) => notify(messageOf(error), { isError: true }))
}

/** Opens a key if the URL gives its full name in place of a prefix, as in `#/keys/config/port`. */
function useLinks(): void {
  useEffect(() => {
    const follow = (): void => {
      const { view, prefix, key, isNew } = route.value
      if (view === 'keys' && key === undefined && isNew !== true && !/^$|\/$/.test(prefix))
        openNamed(prefix).catch(() => {})
    }
    follow()
    addEventListener('hashchange', follow)
    return () => removeEventListener('hashchange', follow)
  }, [])
}

const isEmptyStore = ({ prefix, text, rows, failure }: KeyListing): boolean =>
  prefix === '' && text === '' && rows.length === 0 && failure === ''

const create = (firstName: UiKey): void => navigate({ view: 'keys', prefix: firstName, isNew: true })

export function Keys() {
  const { prefix, key, isHistory = false, isNew = false } = useObservable(route)
  const [text, setText] = useState('')
  const name = isNew ? prefix : key
  const session = useMemo(() => (name === undefined ? undefined : openSession(name, isNew)), [name, isNew])
  const { listing, isBehind, refresh } = useListing(prefix, text)
  useLinks()
  useInitialFolder()
  useEffect(() => setText(''), [prefix])
  const show = (next: UiKey | undefined): void => navigate({ view: 'keys', prefix, key: next })
  const showHistory = (next: boolean): void => navigate({ view: 'keys', prefix, key, isHistory: next })
  const isWelcome = listing !== undefined && isEmptyStore(listing)
  return html`
    <div class=${isNew || isWelcome || isHistory || key !== undefined ? 'split open' : 'split'}>
      <section class="side" aria-label="Keys">
        <${Tools} prefix=${prefix} text=${text} onText=${setText} onCreate=${() => create(folderOf(prefix))} />
        <${KeyList} listing=${listing} open=${key} onOpen=${show} onCreate=${create} />
        ${listing !== undefined && listing.rows.length + Number(isBehind) > 0 && html`<${Outdated} failure=${listing.failure} isBehind=${isBehind} onRefresh=${refresh} />`}
        <${Drafts} sessions=${otherDrafts(session)} />
        <footer class="note">${listing?.note}</footer>
      </section>
      <section class="main" aria-label="Value">
        ${
          session !== undefined
            ? html`<${KeyPanel}
                key=${session.id}
                session=${session}
                onClose=${() => show(undefined)}
                isHistory=${isHistory}
                onHistory=${showHistory}
              />`
            : isHistory
              ? html`<${FolderHistory} key=${prefix} prefix=${prefix} onClose=${() => showHistory(false)} />`
              : isWelcome
                ? html`<${Welcome} onCreate=${() => create('')} />`
                : html`<div class="empty">
                    <${Icon} name="keys" />
                    <span>Select a key to see its value.</span>
                    <button type="button" onClick=${() => showHistory(true)}>Show folder history</button>
                    <span class="keyboard"
                      ><kbd>${COMMAND_KEY} K</kbd> jumps to any key, lock or node. <kbd>?</kbd> shows all
                      shortcuts.</span
                    >
                  </div>`
        }
      </section>
    </div>
  `
}

function Drafts({ sessions }: { sessions: readonly KeySession[] }) {
  const links = sessions.map(
    ({
      folder,
      edit: {
        state: { key, isNew },
      },
    }) => {
      const address = hashOf(
        isNew ? { view: 'keys', prefix: folder, isNew } : { view: 'keys', prefix: parentOf(key), key },
      )
      return html`<a href=${address}>${isNew ? `${labelOf(key)} (new)` : labelOf(key)}</a>`
    },
  )
  return links.length > 0 && html`<p class="strip drafts">Unsaved edits: ${links}</p>`
}

/** Returns the value that preceded the current one. */
function usePrevious<T>(value: T): T {
  const seen = useRef({ now: value, before: value })
  if (seen.current.now !== value) seen.current = { now: value, before: seen.current.now }
  return seen.current.before
}

interface KeyListProps {
  readonly listing: KeyListing | undefined
  /** The open key. */
  readonly open: UiKey | undefined
  readonly onOpen: (name: UiKey) => void
  readonly onCreate: (name: UiKey) => void
}

const NO_ROWS: readonly KeyListRow[] = []

function KeyList({ listing, open, onOpen, onCreate }: KeyListProps) {
  const { prefix = '', text = '', rows = NO_ROWS, loadMore } = listing ?? {}
  const left = usePrevious(prefix)
  const choose = ({ name, entry }: KeyListRow): void => {
    if (entry === undefined) navigate({ view: 'keys', prefix: name })
    else if (name === open) focusEditor()
    else onOpen(name)
  }
  const leave = (): void => {
    if (prefix !== '') navigate({ view: 'keys', prefix: parentOf(prefix) })
  }
  const folder = text === '' ? folderOf(prefix) : prefix
  return html`<${List}
    label="keys"
    subject=${`${prefix}\n${text}`}
    items=${rows}
    idOf=${({ name }: KeyListRow) => name}
    start=${open ?? childFolderOf(left, prefix)}
    isSelected=${({ name }: KeyListRow) => name === open}
    onOpen=${choose}
    onLeave=${leave}
    onEnd=${loadMore}
    render=${(row: KeyListRow) => html`<${RowContent} row=${row} folder=${folder} />`}
    empty=${emptyTextOf(listing, onCreate)}
  />`
}

function emptyTextOf(listing: KeyListing | undefined, onCreate: (name: UiKey) => void): ComponentChild {
  if (listing === undefined) return 'Loading …'
  const { prefix, text, failure, isSearching } = listing
  if (failure !== '') return failure
  if (isSearching === true) return 'Searching …'
  if (text !== '') return `No keys${prefix === '' ? '' : ' in this folder'} match "${text}"`
  if (prefix === '') return 'There are no keys yet.'
  return html`
    <span>No keys start with ${labelOf(prefix)}</span>
    <button type="button" onClick=${() => onCreate(prefix)}>Create one</button>
  `
}

function RowContent({ row: { name, entry }, folder }: { row: KeyListRow; folder: UiKey }) {
  return html`
    <${Icon} name=${entry === undefined ? 'folder' : 'key'} />
    <${KeyName} name=${name} folder=${folder} />
    ${
      entry !== undefined &&
      html`
        <span class="value">${entry.line}</span>
        ${entry.hasLease && html`<span title="Expires with its lease"><${Icon} name="clock" /></span>`}
        <span class="hint number bytes">${shortSize(entry.bytes)}</span>
        <${Age} origin=${entry} />
      `
    }
  `
}

function Age({ origin: { atMs, by, note } }: { origin: Attribution }) {
  useObservable(clock)
  if (atMs === undefined) return null
  const title = [new Date(atMs).toLocaleString(), by, note].filter((part) => part !== '').join(', ')
  return html`<span class="hint number age" title=${title}>${age(nodeNow() - atMs)}</span>`
}

interface ToolsProps {
  readonly prefix: UiKey
  readonly text: string
  readonly onText: (text: string) => void
  readonly onCreate: () => void
}

/** The toolbar: the prefix input, the search box, and the actions on the folder. */
function Tools({ prefix, text, onText, onCreate }: ToolsProps) {
  const { key, isHistory } = useObservable(route)
  const isOpen = isHistory === true && key === undefined
  return html`
    <div class="tools">
      <${IconButton}
        icon="up"
        label="Up one folder"
        onClick=${() => navigate({ view: 'keys', prefix: parentOf(prefix) })}
      />
      <${PrefixInput} view="keys" prefix=${prefix} placeholder="Go to a folder or key" onEnter=${jump} />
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
        label="Folder history"
        isOn=${isOpen}
        onClick=${() => navigate({ view: 'keys', prefix, isHistory: !isOpen })}
      />
      <${IconButton} icon="plus" label="New key" onClick=${onCreate} />
      ${prefix.endsWith('/') && html`<${BulkMenu} source=${{ name: prefix, isKey: false }} />`}
    </div>
  `
}
