// Runs work outside of the application's async context. Tracing libraries attribute a request to the context in which
// it is sent, so background requests would otherwise extend the trace of some old call forever.
import { AsyncResource } from 'node:async_hooks'

/** Node.js offers no empty context. The closest is the one in which the client was loaded. */
const AT_LOAD = new AsyncResource('QuorateBackground')

/** The caller keeps its own context, even after it awaits the result. */
export const detached = <T>(work: () => T): T => AT_LOAD.runInAsyncScope(work)
