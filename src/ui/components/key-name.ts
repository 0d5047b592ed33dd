// The name of a key in a list. A long one is cut in the middle, because related keys often differ only at their end.
import { labelOf, type UiKey } from '../model/key-names.ts'
import { html } from './html.ts'

const END = /^(.{8,})(.{10})$/su

/** `folder` is the start of the name, which is left out. */
export function KeyName({ name, folder = '' }: { name: UiKey; folder?: UiKey }) {
  const label = labelOf(name.slice(folder.length)) || '(empty name)'
  const [, start, end] = END.exec(label) ?? []
  return end === undefined
    ? html`<span class="name" title=${labelOf(name)}>${label}</span>`
    : html`<span class="name long" title=${labelOf(name)} aria-label=${label}><span>${start}</span>${end}</span>`
}
