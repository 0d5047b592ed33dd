// A component that wraps CodeEditor, which is a separate bundle and is loaded on first use.
import { useEffect, useRef } from 'preact/hooks'
import type { CodeEditor, EditorOptions } from './code-editor.ts'
import type { UiKey } from '../model/key-names.ts'
import { isShown } from './focus.ts'
import { html } from './html.ts'
import { Observable } from './store.ts'

interface Props extends EditorOptions {
  /** The editor is recreated when the id changes. Changes to other options are ignored, except to `onChange`. */
  readonly id: string
  /** Called with the editor when it is ready, and with undefined when it is closed. */
  readonly onEditor?: (editor: CodeEditor | undefined) => void
}

/** Imports the editor bundle from the versioned URL that the HTML document links to. */
const loadEditor = (): Promise<typeof import('./code-editor.ts')> =>
  import(document.querySelector<HTMLLinkElement>('#editor')!.href)

/** The key whose editor takes the focus as soon as its value is shown. */
export const keyToFocus = new Observable<UiKey | undefined>(undefined)

/** Focuses the visible editor, even if it is still loading. */
export function focusEditor(): void {
  const editors = [...document.querySelectorAll<HTMLElement>('.cm-content, .editor:empty')]
  editors.find(isShown)?.focus()
}

export function Editor({ id, onEditor, ...options }: Props) {
  const box = useRef<HTMLDivElement>(null)
  const onChange = useRef(options.onChange)
  onChange.current = options.onChange
  useEffect(() => {
    const host = box.current!
    let editor: CodeEditor | undefined
    let isClosed = false
    const open = async (): Promise<void> => {
      const { CodeEditor } = await loadEditor()
      if (isClosed) return
      const isWanted = host === document.activeElement
      editor = new CodeEditor(host, { ...options, onChange: () => onChange.current?.() })
      if (isWanted) editor.focus()
      onEditor?.(editor)
    }
    void open()
    return () => {
      isClosed = true
      editor?.close()
      onEditor?.(undefined)
    }
  }, [id])
  return html`<div class="editor" tabindex="-1" ref=${box}></div>`
}
