// A node on a network address is closed while its store does not enforce accounts, unless its operator has chosen open
// access. It then replicates, but is not ready, and serves only admin tokens.
import { MAIN_STORE } from './stores.ts'

/** Explains why the node of a store is closed, and shows both ways forward. The text can follow "the node". */
export function closedText(store: string = MAIN_STORE): string {
  const [subject, enforce] =
    store === MAIN_STORE
      ? [
          'the cluster',
          'start it with --admin-token-file, or run "quorate auth mode enforce" if you have an admin token',
        ]
      : [
          `the store ${store}`,
          `run "quorate auth mode enforce --store ${store}" with a token from "quorate auth rescue --store ${store}"`,
        ]
  return (
    `serves only admin tokens, because it listens on a network address, and ${subject} does not enforce accounts. ` +
    `To enforce them, ${enforce}. To give full access to anyone who can reach it, set QUORATE_OPEN_ACCESS=yes`
  )
}
