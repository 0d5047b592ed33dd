// A button with a drop-down menu of actions. The menu closes on Escape, on a selection, and on a click outside it.
import { useRef } from 'preact/hooks'
import { html } from './html.ts'
import { Icon } from './icons.ts'

interface Item {
  readonly name: string
  readonly isDangerous: boolean
}

interface Props<T> {
  readonly label: string
  readonly items: readonly T[]
  readonly onChoose: (item: T) => void
}

export function Menu<T extends Item>({ label, items, onChoose }: Props<T>) {
  const box = useRef<HTMLDetailsElement>(null)
  /** Closes the menu and focuses its button, so that a dialog opened from the menu returns the focus to the button. */
  const close = (): void => {
    box.current!.open = false
    box.current!.querySelector('summary')!.focus()
  }
  const onKeyDown = (event: KeyboardEvent): void => {
    const buttons = [...box.current!.querySelectorAll('button')]
    const at = buttons.indexOf(event.target as HTMLButtonElement)
    if (!box.current!.open) return
    if (event.key === 'Escape') close()
    else if (event.key === 'ArrowDown') buttons[(at + 1) % buttons.length]!.focus()
    else if (event.key === 'ArrowUp') buttons.at(at <= 0 ? -1 : at - 1)!.focus()
    else return
    event.preventDefault()
  }
  const onFocusOut = ({ relatedTarget }: FocusEvent): void => {
    // The event also fires when the menu is removed while it has the focus.
    if (box.current?.contains(relatedTarget as Node | null) === false) box.current.open = false
  }
  return html`
    <details class="menu" ref=${box} onKeyDown=${onKeyDown} onFocusOut=${onFocusOut}>
      <summary aria-label=${label} title=${label}><${Icon} name="more" /></summary>
      <div tabindex="-1">
        ${items.map(
          (item) => html`
            <button
              type="button"
              class=${item.isDangerous ? 'danger' : ''}
              onClick=${() => {
                close()
                onChoose(item)
              }}
            >
              ${item.name}
            </button>
          `,
        )}
      </div>
    </details>
  `
}
