// A component that wraps CodeEditor, which is a separate bundle and is loaded on first use.
import { useEffect, useRef } from 'preact/hooks'
import type { CodeEditor, EditorOptions } from './code-editor.ts'
import { isShown } from './focus.ts'
import { html } from './html.ts'

interface Props extends EditorOptions {
  /** The editor is recreated when the id changes. Changes to other options are ignored. */
  readonly id: string
  /** Called with the editor when it is ready, and with undefined when it is closed. */
  readonly onEditor?: (editor: CodeEditor | undefined) => void
}

/** Imports the editor bundle from the versioned URL that the HTML document links to. */
const loadEditor = (): Promise<typeof import('./code-editor.ts')> =>
  import(document.querySelector<HTMLLinkElement>('#editor')!.href)

/** Focuses the visible editor, even if it is still loading. */
export function focusEditor(): void {
  const editors = [...document.querySelectorAll<HTMLElement>('.cm-content, .editor:empty')]
  editors.find(isShown)?.focus()
}

export function Editor({ id, onEditor, ...options }: Props) {
  const box = useRef<HTMLDivElement>(null)
  useEffect(() => {
    const host = box.current!
    let editor: CodeEditor | undefined
    let isClosed = false
    const open = async (): Promise<void> => {
      const { CodeEditor } = await loadEditor()
      if (isClosed) return
      const isWanted = host === document.activeElement
      editor = new CodeEditor(host, options)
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
