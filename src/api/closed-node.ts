// A node on a network address is closed while its store does not enforce accounts, unless its operator has chosen open
// access. It then replicates, but is not ready, and serves only admin tokens.
import { MAIN_STORE } from './stores.ts'

/** Explains why the node of a store is closed, and shows both ways forward. The text can follow "the node". */
export function closedText(store: string = MAIN_STORE): string {
  const [subject, enforce] =
    store === MAIN_STORE
      ? [
          'the cluster',
          'run "quorate auth mode enforce" with an admin token or, if there are no accounts yet, start it with --admin-token-file',
        ]
      : [
          `the store ${store}`,
          `run "quorate auth mode enforce --store ${store}" with its admin token (if it has none, see "quorate auth rescue --help")`,
        ]
  return (
    `serves only admin tokens, because it listens on a network address, and ${subject} does not enforce accounts. ` +
    `To enforce them, ${enforce}. To give full access to anyone who can reach it, set QUORATE_OPEN_ACCESS=yes`
  )
}
