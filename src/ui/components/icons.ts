// 16×16 line icons, drawn in the current text color.
import { html } from './html.ts'

const PATHS = {
  keys: 'M2.5 4.5h4l1.5 2h5.5v6h-11z',
  live: 'M1.5 8h3l2-4.5 3 9 2-4.5h3',
  cluster: 'M8 2.5v3M8 5.5 4 10M8 5.5l4 4.5M6.5 2.5h3M2.5 10h3v3h-3zM10.5 10h3v3h-3z',
  locks: 'M4 7.5h8v6H4zM5.5 7.5V5a2.5 2.5 0 0 1 5 0v2.5',
  figures: 'M2.5 13.5v-11M2.5 13.5h11M5 10l2.5-3 2 2L13 4.5',
  clients: 'M8 7.5a2.5 2.5 0 1 0 0-5 2.5 2.5 0 0 0 0 5zM3 13.5a5 4 0 0 1 10 0',
  folder: 'M2 4h4l1.5 1.5H14v7H2z',
  key: 'M4.5 2.5h5l2.5 2.5v8.5h-7.5z',
  search: 'M7 11.5a4.5 4.5 0 1 0 0-9 4.5 4.5 0 0 0 0 9zM10.5 10.5l3 3',
  up: 'M8 13V3.5M4 7l4-4 4 4',
  back: 'M13 8H3.5M7 4 3 8l4 4',
  plus: 'M8 3v10M3 8h10',
  clock: 'M8 14A6 6 0 1 0 8 2a6 6 0 0 0 0 12zM8 4.5V8l2.5 1.5',
  download: 'M8 2.5v7.5M4.5 7 8 10.5 11.5 7M2.5 13.5h11',
  upload: 'M8 10.5V3M4.5 6.5 8 3l3.5 3.5M2.5 13.5h11',
  trash: 'M2.5 4h11M6 4V2.5h4V4M4 4l.7 9.5h6.6L12 4',
  pause: 'M5.5 3.5v9M10.5 3.5v9',
  play: 'M5 3.5 12 8l-7 4.5z',
  more: 'M3.5 8h.01M8 8h.01M12.5 8h.01',
  theme: 'M8 2a6 6 0 1 0 6 6 4.5 4.5 0 0 1-6-6z',
  close: 'm4 4 8 8M12 4l-8 8',
} as const

type IconName = keyof typeof PATHS

export const Icon = ({ name }: { name: IconName }) =>
  html`<svg class="icon" viewBox="0 0 16 16" aria-hidden="true"><path d=${PATHS[name]} /></svg>`

interface ButtonProps {
  readonly icon: IconName
  readonly label: string
  readonly onClick: () => void
  readonly isOn?: boolean
}

/** An icon-only button. The label is its tooltip and its accessible name. */
export const IconButton = ({ icon, label, onClick, isOn }: ButtonProps) =>
  html`<button class="quiet" type="button" title=${label} aria-label=${label} aria-pressed=${isOn} onClick=${onClick}>
    <${Icon} name=${icon} />
  </button>`
