// Decides whether a settings file comes from the client's store. The file of another cluster, such as that of a test
// environment, must not configure the application during an outage.
import type { StoreIdentity } from '../../api/store-identity.ts'
import type { SettingsContents } from './file-format.ts'

/** `own` is undefined until a node has responded. A restored store has a new ID, and is recognized by its endpoints. */
export function isSameStore(
  saved: SettingsContents,
  own: StoreIdentity | undefined,
  endpoints: readonly string[],
): boolean {
  if (own !== undefined && own.name !== saved.store.name) return false
  if (own?.id !== undefined && own.id === saved.store.id) return true
  return endpoints.some((url) => saved.endpoints.some((other) => addressOf(other) === addressOf(url)))
}

/** Omits the scheme, because a cluster may have enabled TLS since. */
const addressOf = (url: string): string => url.replace(/^https?:/, '')
