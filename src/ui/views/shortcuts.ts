// Global keyboard shortcuts, and the dialog that lists all shortcuts.
import { useEffect } from 'preact/hooks'
import { Dialog } from '../components/dialog.ts'
import { html } from '../components/html.ts'
import { navigate } from '../components/router.ts'
import { COMMAND_KEY, isCommand } from '../components/platform.ts'
import { VIEWS } from '../model/route.ts'

const KEYS = [
  [`${COMMAND_KEY} K`, 'Jump to any key, lock or node'],
  ['1 … 6', 'Switch views'],
  ['/', 'Find keys'],
  ['↑ ↓ Enter', 'Move in a list and open an item'],
  ['←', 'Go to the parent folder'],
  ['Esc', 'Return from the value to the list'],
  [`${COMMAND_KEY} S`, 'Save the open value'],
  [`${COMMAND_KEY} F`, 'Find in the open value'],
  ['?', 'Show this list'],
] as const

/** True for text inputs, in which single-key shortcuts are disabled. */
const isField = (element: HTMLElement): boolean =>
  element.isContentEditable || element.matches('input:not([type=file]), textarea, select')

interface ShortcutHandlers {
  readonly onHelp: () => void
  readonly onJump: () => void
}

export function useShortcuts({ onHelp, onJump }: ShortcutHandlers): void {
  useEffect(() => {
    const onKeyDown = (event: KeyboardEvent): void => {
      const { key, ctrlKey, metaKey, altKey } = event
      // Shortcuts are disabled while a dialog is open.
      const isDialogOpen = document.querySelector('dialog[open]') !== null
      if (isCommand(event) && key.toLowerCase() === 'k') {
        event.preventDefault()
        if (!isDialogOpen) onJump()
        return
      }
      if (isDialogOpen || ctrlKey || metaKey || altKey || isField(event.target as HTMLElement)) return
      const view = VIEWS[Number(key) - 1]
      if (view !== undefined) navigate({ view })
      else if (key === '?') onHelp()
      else if (key === '/') document.querySelector<HTMLElement>('[data-find]')?.focus()
      else return
      event.preventDefault()
    }
    addEventListener('keydown', onKeyDown)
    return () => removeEventListener('keydown', onKeyDown)
  }, [])
}

interface Props {
  readonly isOpen: boolean
  readonly onOpen: (isOpen: boolean) => void
}

export function Shortcuts({ isOpen, onOpen }: Props) {
  if (!isOpen) return null
  return html`
    <${Dialog} title="Keyboard shortcuts" onCancel=${() => onOpen(false)}>
      <dl>
        ${KEYS.map(
          ([keys, what]) =>
            html`<dt><kbd>${keys}</kbd></dt>
              <dd>${what}</dd>`,
        )}
      </dl>
      <div class="actions"><button type="button" onClick=${() => onOpen(false)}>Close</button></div>
    <//>
  `
}
