// A virtualized list that renders only the visible rows. It supports keyboard navigation, and the active row follows
// its item when rows are added or removed.
import type { ComponentChild, RefObject } from 'preact'
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { html } from './html.ts'

interface Props<T> {
  readonly label: string
  /** Identifies what is listed. When it changes, the list scrolls back to the top. */
  readonly subject: string
  readonly items: readonly T[]
  readonly idOf: (item: T) => string
  /** The id of the initially active item. Defaults to the first item. */
  readonly start?: string | undefined
  readonly render: (item: T) => ComponentChild
  readonly isSelected?: (item: T) => boolean
  readonly onOpen: (item: T) => void
  /** Whether moving to an item with the keyboard also opens it. */
  readonly isFollowing?: boolean
  /** Called on Backspace or Left Arrow, to go to the parent folder. */
  readonly onLeave?: () => void
  /** Called when the user scrolls near the end. */
  readonly onEnd?: (() => void) | undefined
  readonly empty: ComponentChild
}

/** Number of extra rows rendered above and below the viewport. */
const OVERSCAN = 12

/** Focuses the list in the current view. Returns false if the list is hidden. */
export function focusList(): boolean {
  const list = document.querySelector<HTMLElement>('.list')
  list?.focus()
  return list !== null && list === document.activeElement
}

export function List<T>(props: Props<T>) {
  const { label, items, idOf, render, isSelected, onOpen, isFollowing, onLeave, onEnd, empty } = props
  const box = useRef<HTMLDivElement>(null)
  const { view, measure } = useViewport(box)
  const { active, setActive } = useActive(props, box, view.row, measure)
  const first = Math.max(0, Math.floor(view.top / view.row) - OVERSCAN)
  const last = Math.min(items.length, Math.ceil((view.top + view.height) / view.row) + OVERSCAN)
  useEffect(() => {
    if (last >= items.length - OVERSCAN) onEnd?.()
  }, [last, items])

  const onKeyDown = (event: KeyboardEvent): void => {
    if (event.ctrlKey || event.metaKey || event.altKey) return
    const next = Math.max(0, Math.min(items.length - 1, active + stepOf(event.key, items.length, view)))
    if (event.key === 'Enter' && items[active] !== undefined) onOpen(items[active])
    else if (/^(?:Backspace|ArrowLeft)$/.test(event.key) && onLeave !== undefined) onLeave()
    else if (next === active) return
    else {
      setActive(next)
      reveal(box.current!, next * view.row, view.row)
      if (isFollowing === true) onOpen(items[next]!)
    }
    event.preventDefault()
  }
  const row = (item: T, offset: number): ComponentChild => {
    const index = first + offset
    const choose = (): void => {
      setActive(index)
      onOpen(item)
    }
    return html`<div
      key=${idOf(item)}
      id=${`${label}-${index}`}
      role="option"
      class=${index === active ? 'row active' : 'row'}
      style=${{ top: `${index * view.row}px` }}
      aria-selected=${isSelected?.(item) === true}
      onClick=${choose}
    >
      ${render(item)}
    </div>`
  }
  const isActiveShown = active >= first && active < last
  return html`
    <div
      class="list"
      ref=${box}
      role=${items.length === 0 ? 'group' : 'listbox'}
      tabindex="0"
      data-home
      aria-label=${label}
      aria-activedescendant=${isActiveShown ? `${label}-${active}` : undefined}
      onScroll=${measure}
      onKeyDown=${onKeyDown}
    >
      ${items.length === 0 ? html`<div class="empty">${empty}</div>` : html`<div class="rows" style=${{ height: `${items.length * view.row}px` }}>${items.slice(first, last).map(row)}</div>`}
    </div>
  `
}

/** Tracks the active row, and keeps it and the scroll position anchored to their items when the list is reloaded. */
function useActive<T>(
  { subject, items, idOf, start }: Props<T>,
  box: RefObject<HTMLDivElement | null>,
  row: number,
  measure: () => void,
) {
  const [active, setActive] = useState(0)
  const before = useRef({ subject, items, at: -1 })
  useLayoutEffect(() => {
    const last = before.current
    const at = start === undefined ? -1 : positionOf(items, idOf, start, last.at)
    before.current = { subject, items, at }
    const element = box.current!
    const isNew = last.subject !== subject || last.items.length === 0
    if (isNew) element.scrollTop = 0
    // The item that `start` names may be added to the list later, for example after a key is created.
    if (isNew || (at !== -1 && last.at === -1)) {
      setActive(Math.max(0, at))
      reveal(element, Math.max(0, at) * row, row)
      return
    }
    if (last.items === items) return
    const moved = (index: number): number => {
      const item = last.items[index]
      const found = item === undefined ? -1 : positionOf(items, idOf, idOf(item), index)
      return found === -1 ? Math.min(index, Math.max(0, items.length - 1)) : found
    }
    // A list that is scrolled to the top stays there to show new items. Its first row stays active unless the list has
    // the focus.
    const isTop = element.scrollTop < row
    if (!isTop || active > 0 || element === document.activeElement) setActive(moved(active))
    if (isTop) return
    const top = Math.floor(element.scrollTop / row)
    element.scrollTop += (moved(top) - top) * row
    measure()
  }, [subject, items, start])
  return { active, setActive }
}

/** Finds an item by id. It checks index `guess` first, because most items do not move. */
function positionOf<T>(items: readonly T[], idOf: (item: T) => string, id: string, guess = 0): number {
  const item = items[guess]
  return item !== undefined && idOf(item) === id ? guess : items.findIndex((other) => idOf(other) === id)
}

/** The visible part of the list, in pixels. */
interface Viewport {
  readonly top: number
  readonly height: number
  /** The row height, which is set in the style sheet. */
  readonly row: number
}

function useViewport(box: RefObject<HTMLDivElement | null>): { view: Viewport; measure: () => void } {
  const [view, setView] = useState<Viewport>({ top: 0, height: 600, row: 28 })
  const measure = (): void => {
    const { current } = box
    if (current === null) return
    const row = Number.parseFloat(getComputedStyle(current).getPropertyValue('--row'))
    setView({ top: current.scrollTop, height: current.clientHeight, row })
  }
  useEffect(() => {
    const observer = new ResizeObserver(measure)
    observer.observe(box.current!)
    return () => observer.disconnect()
  }, [])
  return { view, measure }
}

/** Returns the number of rows by which a keystroke moves. */
function stepOf(key: string, length: number, { height, row }: Viewport): number {
  const page = Math.max(1, Math.floor(height / row) - 1)
  const steps: Readonly<Record<string, number>> = {
    ArrowDown: 1,
    ArrowUp: -1,
    PageDown: page,
    PageUp: -page,
    Home: -length,
    End: length,
  }
  return steps[key] ?? 0
}

function reveal(box: HTMLElement, top: number, height: number): void {
  if (top < box.scrollTop) box.scrollTop = top
  else if (top + height > box.scrollTop + box.clientHeight) box.scrollTop = top + height - box.clientHeight
}
