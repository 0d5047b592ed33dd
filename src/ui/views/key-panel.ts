// The panel for an open or new key: its value, metadata and actions.
import { useEffect, useMemo } from 'preact/hooks'
import { messageOf } from '../../lib/errors.ts'
import { focusEditor, keyToFocus } from '../components/editor.ts'
import { html } from '../components/html.ts'
import { Icon, IconButton } from '../components/icons.ts'
import { focusList } from '../components/list.ts'
import { NameInput } from '../components/name-input.ts'
import { confirmAction, notify } from '../components/notifications.ts'
import { navigate, route } from '../components/router.ts'
import { usePolling, useObservable } from '../components/store.ts'
import { decodeText } from '../model/bytes.ts'
import { count } from '../model/format.ts'
import { canSave, hasConflict, hasDraft, isCompared, type EditState } from '../model/key-edit.ts'
import { labelOf } from '../model/key-names.ts'
import { jsonFaultOf, languageOf } from '../model/language.ts'
import { useHealth } from '../api-client/health.ts'
import { download } from '../api-client/keys.ts'
import { BulkMenu } from './bulk-dialog.ts'
import { KeyMetadata } from './key-metadata.ts'
import { KeyHistory } from './key-history.ts'
import { hasUnsavedEdits, type KeySession } from './key-session.ts'
import { Outdated, REJECTED_PAUSE_MS } from './outdated.ts'
import { NoteInput } from './timeline.ts'
import { ValueEditor } from './value-editor.ts'

interface Props {
  readonly session: KeySession
  readonly onClose: () => void
  readonly isHistory: boolean
  readonly onHistory: (isHistory: boolean) => void
}

const isSaveKey = ({ key, ctrlKey, metaKey }: KeyboardEvent): boolean =>
  key.toLowerCase() === 's' && (ctrlKey || metaKey)

const notifyError = (error: unknown): void => notify(messageOf(error), { isError: true })

function isJson({ isJson: wasJson, edit }: KeySession): boolean {
  const { key, base } = edit.state
  return wasJson || languageOf((base && decodeText(base.value)) ?? '', key, base?.contentType) === 'JSON'
}

/** Checks the name and the syntax, and then writes. */
async function saveWith(session: KeySession, action: 'save' | 'overwrite'): Promise<void> {
  const { edit } = session
  const chosen = edit.state
  const { key, isNew, text, stored, isWriting } = chosen
  if (action === 'save' ? !canSave(chosen) : isWriting) return
  if (action === 'overwrite' && stored !== undefined) {
    const question = { title: `Overwrite revision ${count(stored.revision)}?`, text: 'Your version replaces theirs.' }
    if (!(await confirmAction({ ...question, action: 'Overwrite', isDangerous: true }))) return
  }
  if (isNew && /^$|\/$/.test(key)) {
    document.querySelector<HTMLElement>('.title .path')?.focus()
    throw new Error('Enter a name for the new key.')
  }
  if (isNew && hasUnsavedEdits(key)) throw new Error('A key of this name has unsaved edits. Open it to save them.')
  const fault = isJson(session) ? jsonFaultOf(decodeText(text)) : undefined
  const question = fault && {
    title: 'This is not valid JSON',
    text: `Line ${fault.line}: ${fault.reason}. Save anyway?`,
  }
  if (question !== undefined && !(await confirmAction({ ...question, action: 'Save' }))) return
  const outcome = await (action === 'save' ? edit.save(session.note.value) : edit.overwrite(session.note.value, chosen))
  if (outcome === 'done') session.note.set('')
  if (outcome === 'done') notify(`Saved ${labelOf(key)}`)
  if (outcome === 'conflict')
    notifyError(`${labelOf(key)} was not saved, because it ${isNew ? 'already exists' : 'has changed'}.`)
}

export function KeyPanel({ session, onClose, isHistory, onHistory }: Props) {
  const { edit } = session
  const note = useObservable(session.note)
  const state = useObservable(session.state)
  const retrying = useObservable(session.retrying)
  const { key, isNew, stored, editorId, isWriting, failure } = state
  const isRejected = useHealth().failure === undefined && failure !== ''
  usePolling(() => edit.refresh(), isRejected ? REJECTED_PAUSE_MS : 2_000, [isRejected, isHistory])
  const save = (action: 'save' | 'overwrite'): void => void saveWith(session, action).catch(notifyError)
  useEffect(() => {
    const onSaveKey = (event: KeyboardEvent): void => {
      if (!isSaveKey(event)) return
      event.preventDefault()
      if (document.querySelector('dialog[open]') === null) save('save')
    }
    addEventListener('keydown', onSaveKey)
    return () => removeEventListener('keydown', onSaveKey)
  }, [])
  // The form of a new key becomes the panel of that key, so that its editor keeps the focus.
  useEffect(() => {
    if (!isNew && route.value.isNew === true)
      navigate({ view: 'keys', prefix: route.value.prefix, key }, { isStep: false })
  }, [isNew])
  const isWanted = useObservable(keyToFocus) === key && !isNew && editorId > 0 && !isHistory
  useEffect(() => {
    if (!isWanted) return
    keyToFocus.set(undefined)
    focusEditor()
  }, [isWanted])
  if (editorId === 0) return html`<div class="empty">${failure || 'Loading …'}</div>`

  const onKeyDown = (event: KeyboardEvent): void => {
    if ((event.target as Element).closest('dialog') !== null) return
    if (event.key !== 'Escape' || event.defaultPrevented) return
    if (!focusList()) onClose()
    event.preventDefault()
  }
  const waiting = isWriting ? (retrying === '' ? 'Saving …' : `Retrying: ${retrying}`) : ''
  const onReverted = (): void => {
    onHistory(false)
    void edit.refresh().then(() => edit.compare())
  }
  return html`
    <div class="panel" onKeyDown=${onKeyDown}>
      <header class="title">
        <${IconButton} icon="back" label="Back to the list" onClick=${onClose} />
        ${isNew ? html`<${NameInput} label="Name of the new key" initial=${key} onName=${(name: string) => edit.rename(name)} onKeyDown=${onNameKeyDown} />` : html`<h1 title=${labelOf(key)}>${labelOf(key)}</h1>`}
        <${Actions} session=${session} isHistory=${isHistory} onHistory=${onHistory} onClose=${onClose} />
        ${hasDraft(state) && !isHistory && html`<${NoteInput} note=${note} onNote=${(typed: string) => session.note.set(typed)} />`}
        <button class="primary" type="button" aria-disabled=${!canSave(state)} onClick=${() => save('save')}>
          Save
        </button>
      </header>
      <${KeyMetadata} entry=${stored} isNew=${isNew} waiting=${waiting} />
      <${Outdated} failure=${failure} />
      <${DraftNotice} session=${session} onOverwrite=${() => save('overwrite')} />
      ${isHistory && !isNew && html`<${KeyHistory} name=${key} entry=${stored} onReverted=${onReverted} />`}
      <div class="value-box" hidden=${isHistory}>
        <${Value} key=${editorId} session=${session} />
      </div>
    </div>
  `
}

/** An editor starts with the text of that moment, and from then on only reports its changes. */
function Value({ session }: { session: KeySession }) {
  const { edit } = session
  const { key, text, base, compared, editorId } = useMemo(() => edit.state, [])
  const onEdited = (value: Uint8Array<ArrayBuffer>, isMeantAsJson: boolean): void => {
    session.isJson = isMeantAsJson
    edit.type(editorId, value)
  }
  return html`
    <${ValueEditor}
      id=${String(editorId)}
      name=${key}
      value=${text}
      contentType=${base?.contentType ?? ''}
      isJson=${useMemo(() => hasDraft(edit.state) && isJson(session), [])}
      theirs=${compared?.value}
      onEdited=${onEdited}
      onDownload=${() => download(edit.state.text, key)}
    />
  `
}

function onNameKeyDown(event: KeyboardEvent): void {
  if (event.key !== 'Enter' || event.isComposing) return
  focusEditor()
  // Prevent the newly focused editor from receiving the newline.
  event.preventDefault()
}

function conflictText(state: EditState): string {
  const { stored, text, disappearance } = state
  if (stored === undefined) return `${disappearance} while you were editing.`
  const author = stored.origin.by === '' ? '' : ` by ${stored.origin.by}`
  const change = `Revision ${count(stored.revision)} was saved${author} while you were editing.`
  if (!isCompared(state)) return change
  const isBinary = decodeText(text) === undefined || decodeText(stored.value) === undefined
  return `${change} ${isBinary ? 'Binary values cannot be compared, so only yours is shown.' : 'Your version is in green, with line numbers, and theirs in red.'}`
}

/** Shows a conflict, or a draft that the editor has started with. */
function DraftNotice({ session, onOverwrite }: { session: KeySession; onOverwrite: () => void }) {
  const { edit } = session
  const { state } = edit
  const { stored, editorId, base } = state
  const wasDraft = useMemo(() => hasDraft(state), [editorId, base?.revision])
  // Both buttons ask, because they can appear under the pointer or get the focus during a repeated click.
  const onDiscard = async (): Promise<void> => {
    const question = { title: 'Discard your edits?', text: 'The editor returns to the stored value.' }
    if (await confirmAction({ ...question, action: 'Discard', isDangerous: true })) edit.discard()
  }
  const discard = (text: string) => html`<button key="discard" type="button" onClick=${onDiscard}>${text}</button>`
  if (!hasConflict(state))
    return (
      wasDraft &&
      hasDraft(state) &&
      html`<p class="strip" role="alert"><span>This value has not been saved.</span>${discard('Discard')}</p>`
    )
  const overwrite = stored === undefined ? 'Recreate the key' : `Overwrite revision ${count(stored.revision)}`
  return html`<p class="strip warning" role="alert">
    <span>${conflictText(state)}</span>
    ${discard('Discard my changes')}
    ${
      isCompared(state)
        ? html`<button key=${overwrite} class="danger" type="button" onClick=${onOverwrite}>${overwrite}</button>`
        : html`<button key="compare" type="button" onClick=${() => edit.compare()}>Compare</button>`
    }
  </p>`
}

function Actions({ session: { edit }, isHistory, onHistory, onClose }: Props) {
  const { key, isNew, stored } = edit.state
  const choose = async (event: Event): Promise<void> => {
    const input = event.target as HTMLInputElement
    const file = input.files?.[0]
    if (file !== undefined) await edit.upload(new Uint8Array(await file.arrayBuffer()))
    input.value = ''
  }
  const remove = async (): Promise<void> => {
    const shown = route.value
    const outcome = await edit.remove()
    if (outcome === 'conflict')
      notifyError(`${labelOf(key)} was not deleted, because it has changed since it was shown.`)
    if (outcome === 'done' && route.value === shown && !hasDraft(edit.state)) onClose()
  }
  return html`
    <label class="quiet" title="Upload a file as the value">
      <${Icon} name="upload" />
      <input type="file" aria-label="Upload a file as the value" onChange=${choose} />
    </label>
    ${!isNew && html`<${IconButton} icon="clock" label="History" isOn=${isHistory} onClick=${() => onHistory(!isHistory)} />`}
    ${
      stored !== undefined &&
      html`
        <${IconButton} icon="download" label="Download the value" onClick=${() => download(edit.state.text, key)} />
        <${IconButton} icon="trash" label="Delete the key" onClick=${() => void remove().catch(notifyError)} />
      `
    }
    ${!isNew && html`<${BulkMenu} source=${{ name: key, isKey: true }} />`}
  `
}
