// Highlights the target of a jump, such as a lock in its table, and scrolls it into view when it is rendered.
const reveal = (element: HTMLElement | null): void => element?.scrollIntoView({ block: 'center' })

/** Returns the props to spread into the element. */
export const highlightProps = (isHighlighted: boolean): object =>
  isHighlighted ? { ref: reveal, 'aria-current': 'true' } : { ref: undefined }
