// Recognizes the store of a settings file by its endpoints, for a client that no node has responded to.
import { MAIN_STORE, STORE_LIMITS } from '../../api/stores.ts'

/** A store's ports are those of `main` plus a multiple of 100. */
export function mayBeSameStore(name: string, saved: readonly string[], own: readonly string[]): boolean {
  const offsets = own.flatMap((url) => saved.map((other) => portOffset(new URL(other), new URL(url))))
  return (
    offsets.includes(0) ||
    (name === MAIN_STORE && !offsets.some((offset) => offset > 0 && offset % STORE_LIMITS.offsetStep === 0))
  )
}

const portOf = ({ port, protocol }: URL): number => Number(port || (protocol === 'https:' ? 443 : 80))
const portOffset = (from: URL, to: URL): number =>
  from.hostname === to.hostname && from.pathname === to.pathname ? portOf(to) - portOf(from) : NaN
