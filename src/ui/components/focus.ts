// Moves the keyboard focus to a nearby element when the focused element is removed or hidden, such as the button of a
// released lock. Otherwise the next keystroke would be lost.

/** The focused element and its ancestors, innermost first. Empty while nothing has the focus. */
let path: readonly Element[] = []

/** Marks the preferred focus target of a region, such as its list. */
const HOME = '[data-home]'
/** If an editor is replaced, as after a conflict, the new editor gets the focus. */
const EDITOR = '.editor'
/**
 * Matches fallback focus targets. Input fields are excluded, because focusing one opens the on-screen keyboard on a
 * phone.
 */
const FOCUSABLE = 'a[href], button:not(:disabled), summary, [tabindex="0"]'

/** True if the element is in the document and neither it nor an ancestor is hidden. */
export const isShown = (element: Element): boolean => element.getClientRects().length > 0

const findFocusTarget = (element: Element, kinds: readonly string[]): HTMLElement | undefined =>
  kinds
    .flatMap((kind) => [...element.querySelectorAll<HTMLElement>(kind)])
    .find((candidate) => candidate !== element && isShown(candidate))

/** Focuses the preferred target of a newly opened view, unless something else has the focus. */
export function focusHome(): void {
  if (document.activeElement === document.body) findFocusTarget(document.body, [HOME])?.focus({ preventScroll: true })
}

const isNothingFocused = ({ activeElement }: Document): boolean =>
  activeElement === null || activeElement === document.body || !isShown(activeElement)

function restoreFocus(): void {
  if (path.length === 0 || isShown(path[0]!) || !isNothingFocused(document)) return
  const wasEditor = path.some((element) => element.matches(EDITOR))
  for (const element of path) {
    const next = isShown(element)
      ? findFocusTarget(element, [...(wasEditor ? [EDITOR] : []), HOME, FOCUSABLE])
      : undefined
    next?.focus({ preventScroll: true })
    // A view that is still loading has no focus target. The next DOM mutation triggers another attempt.
    if (next !== undefined || element.localName === 'main') return
  }
}

addEventListener('focusin', (event) => {
  path = event.composedPath().filter((target) => target instanceof Element)
})
// `focusout` fires both when the user leaves an element and just before a focused element is removed. The microtask
// runs after any removal, so it can distinguish the two cases.
addEventListener('focusout', () =>
  queueMicrotask(() => {
    if (path[0] !== undefined && isShown(path[0]) && document.activeElement === document.body) path = []
  }),
)
new MutationObserver(restoreFocus).observe(document.body, { childList: true, subtree: true })
