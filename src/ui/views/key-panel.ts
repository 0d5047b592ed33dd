// The panel for an open or new key: its value, metadata and actions.
import { useEffect, useState } from 'preact/hooks'
import { focusEditor, keyToFocus } from '../components/editor.ts'
import { html } from '../components/html.ts'
import { Icon, IconButton } from '../components/icons.ts'
import { focusList } from '../components/list.ts'
import { NameInput } from '../components/name-input.ts'
import { notify } from '../components/notifications.ts'
import { usePolling, useObservable } from '../components/store.ts'
import { labelOf, type UiKey } from '../model/key-names.ts'
import { count } from '../model/format.ts'
import { download } from '../api-client/keys.ts'
import { BulkMenu } from './bulk-dialog.ts'
import { KeyMetadata } from './key-metadata.ts'
import { KeyHistory } from './key-history.ts'
import { KeySession, type EditorContent } from './key-session.ts'
import { NoteInput } from './timeline.ts'
import { ValueEditor, type ValueHandle } from './value-editor.ts'

interface Props {
  /** The name of the open key. Undefined for a new key. */
  readonly name: UiKey | undefined
  /** The initial content of the name input for a new key. */
  readonly firstName: UiKey
  readonly onClose: () => void
  readonly onSaved: (name: UiKey) => void
  readonly isHistory: boolean
  readonly onHistory: (isHistory: boolean) => void
}

const EMPTY = new Uint8Array(0)
const valueOf = ({ draft, entry }: EditorContent): Uint8Array<ArrayBuffer> => draft ?? entry?.value ?? EMPTY

const isSaveKey = ({ key, ctrlKey, metaKey }: KeyboardEvent): boolean =>
  key.toLowerCase() === 's' && (ctrlKey || metaKey)

/** Returns false, and prompts for a name, if the input is empty or ends with a slash. */
function isNamed(typed: UiKey): boolean {
  if (!/^$|\/$/.test(typed)) return true
  notify('Enter a name for the new key.', { isError: true })
  document.querySelector<HTMLElement>('.title .path')?.focus()
  return false
}

export function KeyPanel({ name, firstName, onClose, onSaved, isHistory, onHistory }: Props) {
  const [session] = useState(() => new KeySession(name))
  const [newName, setNewName] = useState(firstName)
  const [note, setNote] = useState('')
  const { shown, isEdited, ttlMs, waiting, failure } = useObservable(session.state)
  usePolling((signal) => session.follow(signal), 2_000, [session])
  useEffect(() => {
    session.open()
    return () => session.close()
  }, [session])
  const isWanted = useObservable(keyToFocus) === name && name !== undefined && shown !== undefined && !isHistory
  useEffect(() => {
    if (!isWanted) return
    keyToFocus.set(undefined)
    focusEditor()
  }, [isWanted])
  if (shown === undefined) return html`<div class="empty">${failure || 'Loading …'}</div>`

  const key = name ?? newName
  const save = async (): Promise<void> => {
    if (name === undefined && !isNamed(newName)) return
    if (!(await session.save(key, note))) return
    setNote('')
    if (name === undefined) onSaved(key)
  }
  const onKeyDown = (event: KeyboardEvent): void => {
    if ((event.target as Element).closest('dialog') !== null) return
    if (isSaveKey(event)) void save()
    else if (event.key !== 'Escape' || event.defaultPrevented) return
    else if (!focusList()) onClose()
    event.preventDefault()
  }
  return html`
    <div class="panel" onKeyDown=${onKeyDown}>
      <header class="title">
        <${IconButton} icon="back" label="Back to the list" onClick=${onClose} />
        ${name === undefined ? html`<${NameInput} label="Name of the new key" initial=${firstName} onName=${setNewName} onKeyDown=${onNameKeyDown} />` : html`<h1 title=${labelOf(name)}>${labelOf(name)}</h1>`}
        <${Actions}
          session=${session}
          shown=${shown}
          isHistory=${isHistory}
          onHistory=${onHistory}
          onClose=${onClose}
        />
        ${isEdited && !isHistory && html`<${NoteInput} note=${note} onNote=${setNote} />`}
        <button class="primary" type="button" aria-disabled=${!session.canSave} onClick=${save}>Save</button>
      </header>
      <${KeyMetadata} entry=${shown.entry} ttlMs=${ttlMs} isNew=${name === undefined} waiting=${waiting} />
      <${Warnings} session=${session} shown=${shown} />
      ${
        isHistory &&
        name !== undefined &&
        html`<${KeyHistory}
          name=${name}
          entry=${shown.entry}
          onReverted=${() => {
            onHistory(false)
            void session.load()
          }}
        />`
      }
      <div class="value-box" hidden=${isHistory}>
        <${Value} key=${shown.id} session=${session} shown=${shown} />
      </div>
    </div>
  `
}

const Value = ({ session, shown }: { session: KeySession; shown: EditorContent }) => html`
  <${ValueEditor}
    id=${String(shown.id)}
    name=${session.name ?? ''}
    value=${valueOf(shown)}
    contentType=${shown.entry?.contentType ?? ''}
    isJson=${shown.isJson}
    theirs=${shown.isConflict === true ? shown.entry?.value : undefined}
    onEdited=${(isEdited: boolean) => session.edited(isEdited)}
    onHandle=${(handle: ValueHandle) => (session.handle = handle)}
    onDownload=${() => download(valueOf(shown), session.name ?? '')}
  />
`

function onNameKeyDown(event: KeyboardEvent): void {
  if (event.key !== 'Enter' || event.isComposing) return
  focusEditor()
  // Prevent the newly focused editor from receiving the newline.
  event.preventDefault()
}

/** Warns about concurrent changes and unsaved drafts. */
function Warnings({ session, shown }: { session: KeySession; shown: EditorContent }) {
  const { isNewer, disappearance } = useObservable(session.state)
  const { entry, draft, isConflict } = shown
  if (isNewer)
    return html`<p class="strip warning" role="alert">
      <span>${disappearance || 'Another client has changed this key'}.</span>
      <button type="button" onClick=${() => void session.compare()}>Compare</button>
    </p>`
  if (draft === undefined) return null
  const text =
    isConflict !== true
      ? 'This value has not been saved.'
      : entry === undefined
        ? `${disappearance} while you were editing. Saving will recreate it.`
        : `Another client saved revision ${count(entry.revision)} while you were editing. Your version is in green, with line numbers, and theirs in red.`
  return html`<p class=${isConflict === true ? 'strip warning' : 'strip'} role="alert">
    <span>${text}</span>
    <button type="button" onClick=${() => session.show({ entry })}>
      ${isConflict === true ? 'Discard my changes' : 'Discard'}
    </button>
  </p>`
}

interface ActionsProps {
  readonly session: KeySession
  readonly shown: EditorContent
  readonly isHistory: boolean
  readonly onHistory: (isHistory: boolean) => void
  readonly onClose: () => void
}

function Actions({ session, shown, isHistory, onHistory, onClose }: ActionsProps) {
  const { entry } = shown
  const choose = async (event: Event): Promise<void> => {
    const input = event.target as HTMLInputElement
    const file = input.files?.[0]
    if (file !== undefined)
      session.show({ entry, draft: new Uint8Array(await file.arrayBuffer()), isJson: session.handle?.isJson })
    input.value = ''
  }
  return html`
    <label class="quiet" title="Upload a file as the value">
      <${Icon} name="upload" />
      <input type="file" aria-label="Upload a file as the value" onChange=${choose} />
    </label>
    ${
      session.name !== undefined &&
      html`<${IconButton} icon="clock" label="History" isOn=${isHistory} onClick=${() => onHistory(!isHistory)} />`
    }
    ${
      entry !== undefined &&
      html`
        <${IconButton}
          icon="download"
          label="Download the value"
          onClick=${() => download(valueOf(shown), entry.key)}
        />
        <${IconButton}
          icon="trash"
          label="Delete the key"
          onClick=${async () => (await session.remove()) && onClose()}
        />
      `
    }
    ${session.name !== undefined && html`<${BulkMenu} source=${{ name: session.name, isKey: true }} />`}
  `
}
