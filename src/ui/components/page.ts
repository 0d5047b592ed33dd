// A container for a view that scrolls as a whole. It is focusable, so that it can be scrolled with the keyboard.
import type { ComponentChildren } from 'preact'
import { html } from './html.ts'

interface Props {
  readonly label: string
  readonly children?: ComponentChildren
}

export const Page = ({ label, children }: Props) => html`
  <section class="page" aria-label=${label} tabindex="0" data-home>${children}</section>
`
