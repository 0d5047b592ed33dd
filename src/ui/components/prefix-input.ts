// An input for the prefix of a view. Every keystroke updates the view without adding an entry to the browser history.
import type { ViewName } from '../model/route.ts'
import { keyOfText, labelOf, textOfKey, type UiKey } from '../model/key-names.ts'
import { html } from './html.ts'
import { navigate } from './router.ts'

interface PrefixInputProps {
  readonly view: ViewName
  readonly prefix: UiKey
  readonly placeholder: string
  /** Called when the user presses Enter. */
  readonly onEnter?: (typed: UiKey) => void
}

const typed = (event: Event): UiKey => keyOfText((event.target as HTMLInputElement).value)

export function PrefixInput({ view, prefix, placeholder, onEnter }: PrefixInputProps) {
  return html`
    <input
      class="path"
      type="text"
      value=${textOfKey(prefix) ?? labelOf(prefix)}
      placeholder=${placeholder}
      aria-label="Prefix"
      autocapitalize="off"
      autocomplete="off"
      spellcheck=${false}
      onInput=${(event: InputEvent) => navigate({ view, prefix: typed(event) }, { isStep: false })}
      onKeyDown=${(event: KeyboardEvent) => {
        if (event.key === 'Enter' && !event.isComposing) onEnter?.(typed(event))
      }}
    />
  `
}
