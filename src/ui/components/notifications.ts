// Toast notifications and confirmation dialogs.
import { Dialog } from './dialog.ts'
import { html } from './html.ts'
import { IconButton } from './icons.ts'
import { Observable, useObservable } from './store.ts'

interface Toast {
  readonly text: string
  readonly isError: boolean
  readonly action: { readonly name: string; readonly run: () => void } | undefined
}

const toasts = new Observable<readonly Toast[]>([])
/** How long a toast is displayed. */
const SHOWN_MS = { plain: 5_000, important: 20_000 }

const remove = (toast: Toast): void => toasts.set(toasts.value.filter((other) => other !== toast))

export function notify(text: string, { isError = false, action }: Partial<Omit<Toast, 'text'>> = {}): void {
  const toast: Toast = { text, isError, action }
  // A toast with an action is never displaced, because it may be the only way to undo something.
  toasts.set([...toasts.value.filter((other, at, all) => other.action !== undefined || at >= all.length - 2), toast])
  setTimeout(() => remove(toast), isError || action !== undefined ? SHOWN_MS.important : SHOWN_MS.plain)
}

export const Notifications = () => html`
  <div class="notices" role="status">
    ${useObservable(toasts).map(
      (toast) => html`
        <div key=${toast} class=${toast.isError ? 'notice bad' : 'notice'}>
          <span>${toast.text}</span>
          ${
            toast.action !== undefined &&
            html`<button
              type="button"
              onClick=${() => {
                remove(toast)
                toast.action?.run()
              }}
            >
              ${toast.action.name}
            </button>`
          }
          <${IconButton} icon="close" label="Close" onClick=${() => remove(toast)} />
        </div>
      `,
    )}
  </div>
`

interface Confirmation {
  readonly title: string
  readonly text: string
  readonly action: string
  readonly isDangerous?: boolean
}

const confirmation = new Observable<(Confirmation & { readonly settle: (isConfirmed: boolean) => void }) | undefined>(
  undefined,
)

/** Shows a confirmation dialog. Resolves with true if the user confirms. */
export const confirmAction = (pending: Confirmation): Promise<boolean> =>
  new Promise((resolve) => {
    const settle = (isConfirmed: boolean): void => {
      confirmation.set(undefined)
      resolve(isConfirmed)
    }
    confirmation.value?.settle(false)
    confirmation.set({ ...pending, settle })
  })

export function ConfirmationDialog() {
  const pending = useObservable(confirmation)
  if (pending === undefined) return null
  const { title, text, action, isDangerous, settle } = pending
  return html`
    <${Dialog} title=${title} onCancel=${() => settle(false)}>
      <p>${text}</p>
      <div class="actions">
        <button type="button" onClick=${() => settle(false)}>Cancel</button>
        <button type="button" class=${isDangerous === true ? 'danger' : 'primary'} onClick=${() => settle(true)}>
          ${action}
        </button>
      </div>
    <//>
  `
}
