// An input for the name of a key or a folder. It takes the focus when it appears.
import { useEffect, useRef, useState } from 'preact/hooks'
import { editableName, type UiKey } from '../model/key-names.ts'
import { html } from './html.ts'

interface Props {
  readonly label: string
  readonly initial: UiKey
  readonly onName: (name: UiKey) => void
  readonly onKeyDown?: (event: KeyboardEvent) => void
}

export function NameInput({ label, initial, onName, onKeyDown }: Props) {
  const input = useRef<HTMLInputElement>(null)
  const [editable] = useState(() => editableName(initial))
  const [text, setText] = useState(editable.text)
  useEffect(() => input.current?.focus(), [])
  const onInput = (): void => {
    setText(input.current!.value)
    onName(editable.parse(input.current!.value))
  }
  return html`<input
    ref=${input}
    class="path"
    type="text"
    aria-label=${label}
    placeholder=${label}
    autocapitalize="off"
    autocomplete="off"
    spellcheck=${false}
    value=${text}
    onInput=${onInput}
    onKeyDown=${onKeyDown}
  />`
}
