// Tells from which transactions' functions the running code stems. sessions/attempt-log.ts fills it.
import { AsyncLocalStorage } from 'node:async_hooks'

/** There are several scopes if transactions are nested. */
export const ATTEMPT_SCOPES = new AsyncLocalStorage<readonly object[] | undefined>()

/** For listeners, whose calls do not belong to the function that happened to open their mirror or settings. */
export const outsideTransactions = <T>(action: () => T): T => ATTEMPT_SCOPES.run(undefined, action)
