// A modal dialog that is open while it is rendered. The browser traps the focus inside it and restores the focus when
// it closes.
import type { ComponentChildren } from 'preact'
import { useLayoutEffect, useRef } from 'preact/hooks'
import { html } from './html.ts'

interface Props {
  readonly title: string
  /** Called when the user presses Escape or clicks the backdrop. */
  readonly onCancel: () => void
  /** A CSS class for the dialog. */
  readonly kind?: string
  readonly children?: ComponentChildren
}

export function Dialog({ title, onCancel, kind, children }: Props) {
  const dialog = useRef<HTMLDialogElement>(null)
  useLayoutEffect(() => {
    const element = dialog.current!
    element.showModal()
    // Close the dialog while it is still in the document; otherwise the browser does not restore the focus.
    return () => element.close()
  }, [])
  // The `close` event also fires after the component is unmounted. Ignore it in that case.
  const onClose = (): void => {
    if (dialog.current !== null) onCancel()
  }
  /** Cancels the dialog on a click on the backdrop. */
  const onClick = ({ target, clientX, clientY }: MouseEvent): void => {
    // A click on a button may already have unmounted the dialog.
    if (target !== dialog.current) return
    const { left, right, top, bottom } = dialog.current!.getBoundingClientRect()
    const isInside = clientX >= left && clientX <= right && clientY >= top && clientY <= bottom
    if (!isInside) onCancel()
  }
  return html`
    <dialog class=${kind} ref=${dialog} onClick=${onClick} onClose=${onClose} aria-labelledby="dialog-title">
      <h2 id="dialog-title">${title}</h2>
      ${children}
    </dialog>
  `
}
