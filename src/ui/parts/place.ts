// The current view, folder and key. They are stored in the URL fragment, so that the back button and bookmarks work.
import { addressOf, parseAddress } from '../pure/address.ts'
import type { Place, View } from '../pure/address.ts'
import { Store } from './store.ts'

export const place = new Store<Place>(parseAddress(location.hash))
addEventListener('hashchange', () => place.set(parseAddress(location.hash)))

/** The most recent route of each view. */
const lastPlaces = new Map<View, Place>()
place.subscribe((next) => lastPlaces.set(next.view, next))
lastPlaces.set(place.value.view, place.value)

/** Returns the link to a view. Another view resumes at its last route; the current view is reset. */
export const addressOfView = (view: View): string =>
  addressOf(view === place.value.view ? { view } : (lastPlaces.get(view) ?? { view }))

/**
 * Navigates to a route. `isStep: false` replaces the current browser history entry, which suits updates on every
 * keystroke.
 */
export function go(next: Partial<Place> & { readonly view: View }, { isStep = true } = {}): void {
  const address = addressOf(next)
  if (isStep) location.hash = address
  else {
    history.replaceState(null, '', address)
    place.set(parseAddress(address))
  }
}
