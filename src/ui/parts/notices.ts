// Toast notifications and confirmation dialogs.
import { Dialog } from './dialog.ts'
import { html } from './html.ts'
import { IconButton } from './icons.ts'
import { Store, useStore } from './store.ts'

interface Notice {
  readonly text: string
  readonly isError: boolean
  readonly action: { readonly name: string; readonly run: () => void } | undefined
}

const notices = new Store<readonly Notice[]>([])
/** How long a toast is displayed. */
const SHOWN_MS = { plain: 5_000, important: 20_000 }

const remove = (notice: Notice): void => notices.set(notices.value.filter((other) => other !== notice))

export function tell(text: string, { isError = false, action }: Partial<Omit<Notice, 'text'>> = {}): void {
  const notice: Notice = { text, isError, action }
  notices.set([...notices.value.slice(-2), notice])
  setTimeout(() => remove(notice), isError || action !== undefined ? SHOWN_MS.important : SHOWN_MS.plain)
}

export const Notices = () => html`
  <div class="notices" role="status">
    ${useStore(notices).map(
      (notice) => html`
        <div class=${notice.isError ? 'notice bad' : 'notice'}>
          <span>${notice.text}</span>
          ${
            notice.action !== undefined &&
            html`<button
              type="button"
              onClick=${() => {
                remove(notice)
                notice.action?.run()
              }}
            >
              ${notice.action.name}
            </button>`
          }
          <${IconButton} icon="close" label="Close" onClick=${() => remove(notice)} />
        </div>
      `,
    )}
  </div>
`

interface Question {
  readonly title: string
  readonly text: string
  readonly action: string
  readonly isDangerous?: boolean
}

const question = new Store<(Question & { readonly answer: (isYes: boolean) => void }) | undefined>(undefined)

/** Shows a confirmation dialog. Resolves with true if the user confirms. */
export const ask = (asked: Question): Promise<boolean> =>
  new Promise((resolve) => {
    const answer = (isYes: boolean): void => {
      question.set(undefined)
      resolve(isYes)
    }
    question.set({ ...asked, answer })
  })

export function Questions() {
  const asked = useStore(question)
  if (asked === undefined) return null
  const { title, text, action, isDangerous, answer } = asked
  return html`
    <${Dialog} title=${title} onCancel=${() => answer(false)}>
      <p>${text}</p>
      <div class="actions">
        <button type="button" onClick=${() => answer(false)}>Cancel</button>
        <button type="button" class=${isDangerous === true ? 'danger' : 'primary'} onClick=${() => answer(true)}>
          ${action}
        </button>
      </div>
    <//>
  `
}
