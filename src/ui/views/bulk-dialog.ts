// The menu and the dialog for renaming, copying and deleting a folder or a key.
import { useEffect, useRef, useState } from 'preact/hooks'
import { messageOf } from '../../lib/errors.ts'
import { Dialog } from '../components/dialog.ts'
import { html } from '../components/html.ts'
import { Menu } from '../components/menu.ts'
import { NameInput } from '../components/name-input.ts'
import { notify } from '../components/notifications.ts'
import { navigate } from '../components/router.ts'
import {
  BULK_KEYS_MAX,
  defaultNote,
  destinationError,
  destinationOf,
  findNested,
  fitsOneTransaction,
  newNameOf,
  type BulkAction,
  type BulkPlan,
} from '../model/bulk-plan.ts'
import { count, plural } from '../model/format.ts'
import type { KeyScope } from '../model/grants.ts'
import { labelOf, parentOf, type UiKey } from '../model/key-names.ts'
import { commitPlan, readKeysNear, readPlan } from '../api-client/bulk-actions.ts'
import { revertFolder } from '../api-client/history.ts'
import { BASE_URL, RequestError } from '../api-client/request.ts'
import { hasUnsavedEdits } from './key-session.ts'
import { NoteInput } from './timeline.ts'

const DONE: Readonly<Record<BulkAction, string>> = { Rename: 'Renamed', Copy: 'Copied', Delete: 'Deleted' }
const NAMES_SHOWN = 5

/** A single key is deleted with its own button, without a dialog. */
export function BulkMenu({ source }: { source: KeyScope }) {
  const [chosen, choose] = useState<{ action: BulkAction; source: KeyScope }>()
  const kind = source.isKey ? 'key' : 'folder'
  const actions: readonly BulkAction[] = source.isKey ? ['Rename', 'Copy'] : ['Rename', 'Copy', 'Delete']
  const items = actions.map((action) => ({ action, name: `${action} ${kind} …`, isDangerous: action === 'Delete' }))
  return html`
    <${Menu}
      label=${source.isKey ? 'Key actions' : 'Folder actions'}
      items=${items}
      onChoose=${({ action }: { action: BulkAction }) => choose({ action, source })}
    />
    ${chosen !== undefined && html`<${BulkDialog} ...${chosen} onClose=${() => choose(undefined)} />`}
  `
}

interface DialogProps extends Pick<BulkPlan, 'action' | 'source'> {
  readonly onClose: () => void
}

/** Loads the plan, and commits it when the user submits the form. */
function useBulkAction({ action, source, onClose }: DialogProps) {
  const [plan, setPlan] = useState<BulkPlan>()
  const [conflicts, setConflicts] = useState(0)
  const [failure, setFailure] = useState('')
  const [waiting, setWaiting] = useState('')
  /** A parent and a child at the destination, about which the user has been warned. */
  const [warned, setWarned] = useState<{ destination: UiKey; nested: readonly [UiKey, UiKey] }>()
  useEffect(() => {
    const controller = new AbortController()
    readPlan(action, source, controller.signal).then(setPlan, (error: unknown) => setFailure(messageOf(error)))
    return () => controller.abort()
  }, [conflicts])
  // The user can close the dialog while a write is retried.
  const report = useRef<(text: string) => void>(setFailure)
  useEffect(() => () => void (report.current = (text) => notify(text, { isError: true })), [])

  /** Throws if the destination is invalid. Resolves with false if the user must first read a new warning. */
  const check = async (shown: BulkPlan, destination: UiKey): Promise<boolean> => {
    const error = destinationError(source, destination)
    if (error !== undefined) throw new Error(error)
    const names = shown.keys.map(({ name }) => newNameOf(name, source, destination))
    const near = await readKeysNear({ ...source, name: destination })
    const taken = names.find((name) => near.includes(name))
    if (taken !== undefined) throw new Error(`${labelOf(taken)} already exists. No key is ever overwritten.`)
    const staying = near.filter((name) => action === 'Copy' || name !== source.name)
    const nested = nestedInSource(shown) === undefined ? findNested(names, staying) : undefined
    if (nested === undefined || warned?.destination === destination) return true
    setWarned({ destination, nested })
    return false
  }
  const submit = async (shown: BulkPlan, destination: UiKey, note: string): Promise<void> => {
    setFailure('')
    setWaiting('Saving …')
    try {
      if (action !== 'Delete' && !(await check(shown, destination))) return
      const revision = await commitPlan(shown, destination, note, ({ message }) => setWaiting(`Retrying: ${message}`))
      if (revision !== undefined) {
        onClose()
        return showResult(shown, destination, revision)
      }
      setPlan(undefined)
      setConflicts(conflicts + 1)
      const cause = `a key has changed since it was shown${action === 'Delete' ? '' : ', or a new name is taken'}`
      report.current(`Nothing was written, because ${cause}. Check the updated list and try again.`)
    } catch (error) {
      report.current(messageOf(error))
    } finally {
      setWaiting('')
    }
  }
  return { plan, failure, setFailure, waiting, warned, submit }
}

const nestedInSource = ({ action, keys, relatives }: BulkPlan): readonly [UiKey, UiKey] | undefined =>
  action === 'Delete'
    ? undefined
    : findNested(
        keys.map(({ name }) => name),
        relatives,
      )

function BulkDialog(props: DialogProps) {
  const { action, source, onClose } = props
  const { plan, failure, setFailure, waiting, warned, submit } = useBulkAction(props)
  const [typed, setTyped] = useState(source.name)
  const [note, setNote] = useState(defaultNote(props))
  const destination = destinationOf(typed, source)
  const isTooLarge = plan !== undefined && !fitsOneTransaction(plan, destination)
  const isPossible = plan !== undefined && plan.keys.length > 0 && !isTooLarge
  const isWarned = warned?.destination === destination
  const nested = isPossible ? nestedInSource(plan) : undefined
  const onSubmit = (event: Event): void => {
    event.preventDefault()
    if (isPossible && waiting === '') void submit(plan, destination, note)
  }
  const onName = (name: UiKey): void => {
    setTyped(name)
    if (plan !== undefined) setFailure('')
  }
  const button = `${action}${isPossible ? ` ${plural(plan.keys.length, 'key')}` : ''}${isWarned ? ' anyway' : ''}`
  return html`
    <${Dialog} title=${`${action} ${labelOf(source.name)}`} kind="bulk" onCancel=${onClose}>
      <form onSubmit=${onSubmit}>
        ${action !== 'Delete' && html`<${NameInput} label="New name" initial=${source.name} onName=${onName} />`}
        ${plan === undefined ? failure === '' && html`<p>Loading …</p>` : html`<${Preview} plan=${plan} isTooLarge=${isTooLarge} />`}
        ${nested !== undefined && html`<p class="strip warning" role="alert">${nestedText(nested)}</p>`}
        ${isPossible && html`<${NoteInput} note=${note} onNote=${setNote} />`}
        <footer>
          ${isWarned && html`<p class="strip warning" role="alert">${nestedText(warned.nested)}</p>`}
          ${failure !== '' && html`<p class="fault" role="alert">${failure}</p>`}
          ${waiting !== '' && html`<p role="status">${waiting}</p>`}
          <div class="actions">
            <button type="button" onClick=${onClose}>${waiting === '' ? 'Cancel' : 'Close'}</button>
            <button
              type="submit"
              class=${action === 'Delete' && isPossible ? 'danger' : 'primary'}
              aria-disabled=${!isPossible || waiting !== ''}
            >
              ${button}
            </button>
          </div>
        </footer>
      </form>
    <//>
  `
}

const nestedText = ([parent, child]: readonly [UiKey, UiKey]): string =>
  `${labelOf(parent)} is the parent of ${labelOf(child)}. If both define the same nested setting, the one written last applies. This action does not keep their order, so the setting may change.`

function Preview({ plan, isTooLarge }: { plan: BulkPlan; isTooLarge: boolean }) {
  const { action, source, keys, skippedCount, totalCount } = plan
  const unlistedCount = (isTooLarge ? totalCount : keys.length) - Math.min(keys.length, NAMES_SHOWN)
  const names = html`<ul>
    ${keys.slice(0, NAMES_SHOWN).map(({ name }) => html`<li>${labelOf(name)}</li>`)}
    ${unlistedCount > 0 && html`<li class="hint">${`and ${count(unlistedCount)} more`}</li>`}
  </ul>`
  if (isTooLarge) {
    const limit = `${BULK_KEYS_MAX[action]} keys${action === 'Delete' ? '' : ' with about 2 MiB of values'}`
    return html`
      <p>${`This folder has ${plural(totalCount, 'key')}:`}</p>
      ${names}
      <p class="strip warning" role="alert">
        ${`One transaction can ${action.toLowerCase()} at most ${limit}, so the web UI changes nothing.`}
        <a href=${`${BASE_URL}/ui/moving-data.txt`} target="_blank">How to handle a large folder (moving-data.md)</a>
      </p>
    `
  }
  const skipped = `Skips ${plural(skippedCount, 'key')} with a lease or a TTL. Such keys stay as they are, because they can stand for a lock or a running process.`
  const history =
    action === 'Delete'
      ? 'You can undo this, or revert it later from the folder history.'
      : 'The history stays with the old names. Existing keys are never overwritten.'
  const unsaved = 'Unsaved edits are not included. Save them first if you need them.'
  return html`
    ${totalCount === 0 && html`<p>${source.isKey ? 'This key does not exist.' : 'This folder has no keys.'}</p>`}
    ${
      keys.length > 0 &&
      html`<p>${`${plural(keys.length, 'key')} will be ${DONE[action].toLowerCase()}:`}</p>
        ${names}`
    }
    ${skippedCount > 0 && html`<p class="strip warning">${skipped}</p>`}
    ${keys.some(({ name }) => hasUnsavedEdits(name)) && html`<p class="strip warning">${unsaved}</p>`}
    ${keys.length > 0 && html`<p class="hint">${history}</p>`}
  `
}

function showResult({ action, source, keys, skippedCount }: BulkPlan, destination: UiKey, revision: number): void {
  const where = action === 'Delete' ? `in ${labelOf(source.name)}` : `to ${labelOf(destination)}`
  const skipped = skippedCount === 0 ? '' : `, and skipped ${count(skippedCount)} with a lease or a TTL`
  const undo = { name: 'Undo', run: () => void undoDeletion(source.name, revision) }
  notify(
    `${DONE[action]} ${plural(keys.length, 'key')} ${where}${skipped}`,
    action === 'Delete' ? { action: undo } : {},
  )
  if (action === 'Delete') navigate({ view: 'keys', prefix: skippedCount === 0 ? parentOf(source.name) : source.name })
  else if (source.isKey) navigate({ view: 'keys', prefix: parentOf(destination), key: destination })
  else navigate({ view: 'keys', prefix: destination })
}

/** The revert fails, and so changes nothing, if it would also undo a later write. */
async function undoDeletion(prefix: UiKey, revision: number): Promise<void> {
  try {
    const request = { prefix, to: revision - 1, seen: revision, except: [], note: '', batches: true }
    notify(`Restored ${plural(await revertFolder(request), 'key')} in ${labelOf(prefix)}`)
  } catch (error) {
    const isConflict = error instanceof RequestError && error.code === 'PRECONDITION_FAILED'
    const text = isConflict
      ? 'The folder has changed since the deletion. Choose the keys to revert in its history.'
      : messageOf(error)
    const action = { name: 'Show history', run: () => navigate({ view: 'keys', prefix, isHistory: true }) }
    notify(text, { isError: true, action })
  }
}
