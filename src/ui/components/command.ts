// Displays a shell command with a copy button.
import { html } from './html.ts'
import { notify } from './notifications.ts'

export function Command({ text }: { text: string }) {
  const copy = async (): Promise<void> => {
    try {
      await navigator.clipboard.writeText(text)
      notify('Copied')
    } catch {
      // Browsers provide the clipboard API only to HTTPS and localhost pages.
      notify('The clipboard is not available on this page. Select the text and copy it manually.')
    }
  }
  return html`<p class="command"><code>${text}</code><button type="button" onClick=${copy}>Copy</button></p>`
}
