// Reports calls that are valid but almost certainly a mistake. Existing applications must keep working, so by default
// such a call proceeds, with one process warning per kind. For some kinds, a strict client throws instead.
import { captureStack } from './caller-stack.ts'
import { argumentError } from './client-error.ts'

/** What goes wrong, and the remedy. A strict client rejects these calls. */
const MISUSES = {
  REPLACED_OPERATIONS:
    'a second then() or else() replaces the operations of the first; pass all of them to one call: then(...operations)',
  UNUSED_BUILDER:
    'the result of an earlier if(), then() or else() was not used, so it is missing from this transaction; builders are immutable, so chain the calls, as in txn().if(...conditions).then(...operations)',
  LATE_WRITE:
    'a write through tx is ignored after the function of its transaction has returned; await all work inside the function',
  PENDING_READ:
    'the function of a transaction has returned while a read through tx is pending, so only a part of its work is committed; await all work inside the function, and replace forEach with a for loop',
  EXPLICIT_COMMIT: 'a transaction is committed, or retried, when its function returns; remove the call of tx.commit()',
  UNDEFINED_BOUND:
    'from or to is undefined, so the deletion extends to the first or the last key of the store; pass a key, or omit the option',
  UNDEFINED_REVISION:
    'ifRevision is undefined, so the write is unconditional; pass the result of get as ifUnchanged, which also works for a missing key, or omit ifRevision; for an optional one, write { ...(revision !== undefined && { ifRevision: revision }) }',
  UNDEFINED_FENCE:
    'fence is undefined, so no lock protects the write; pass a lock that is held, or omit fence; for an optional one, write { ...(lock !== undefined && { fence: lock }) }',
  LOSSY_JSON: 'JSON.stringify loses this value; await a promise, and convert anything else to plain data',
  DROPPED_TTL:
    'the key was read with a TTL or a lease, which this write removes; pass lease: entry.lease to keep it, or lease: undefined to remove it',
  NAME_NOT_TEXT: 'the name is converted to text, so unrelated callers may share it; pass a string',
  IGNORED_OPTION: 'an option is ignored; correct or remove it',
} as const

/** These only warn, because the call may be intended, or because strict clients have accepted it before. */
const WARNINGS = {
  BYPASSED_TRANSACTION:
    'a call of the client inside the function of a transaction is not a part of it, so concurrent updates can be lost; call tx instead, or move the call out of the function',
  WATCH_NOT_READY:
    'this write can be applied before the watch that was just opened has started, which would miss it; await watcher.ready first',
  UNDEFINED_SCOPE:
    "the call covers every key of the store; if that is intended, omit the option, or pass an empty one, as in prefix: prefix ?? ''",
  UNDEFINED_AMOUNT: 'the number to add is undefined, so add adds 1; pass the number, or 1 if that is intended',
  OMITTED_VALUE:
    'an entry that was read with keysOnly has an empty placeholder instead of its value; read it without keysOnly to use the value',
  LOSSY_KEY:
    'this key contains the keyText of a binary key, where U+FFFD replaces the invalid bytes, so it names another key; pass key instead of keyText',
  UNCOMMITTED_ENTRY:
    'after tx.put, tx.get returns an entry with the placeholder revision 0, so this condition means that the key is absent; read the key again after the commit',
  SURPLUS_ARGUMENT: 'a condition or a function is ignored; see the reference for where it belongs',
  MIRROR_NOT_READY: 'the mirror has not been loaded yet, so every key seems to be missing; await mirror.ready first',
  UNLOADED_SETTINGS:
    'the settings have not been loaded, so this call overwrites the stored values with the defaults; pass only the settings that change, or check isLoaded first',
} as const

export type Misuse = keyof typeof MISUSES

const reported = new Set<string>()

/** Call it synchronously from the public method, so that the caller is on the stack. */
export function reportMisuse(client: { readonly isStrict: boolean }, kind: Misuse, detail?: string): void {
  const message = withDetail(MISUSES[kind], detail)
  if (client.isStrict) throw argumentError('BAD_PARAMETER', message, { misuse: kind })
  warnOnce(kind, message, ' With the client option strict: true, such calls fail instead.')
}

/** Like `reportMisuse`, but never throws. */
export function warnOfMisuse(kind: keyof typeof WARNINGS, detail?: string): void {
  warnOnce(kind, withDetail(WARNINGS[kind], detail), '')
}

const withDetail = (text: string, detail: string | undefined): string =>
  detail === undefined ? text : `${detail}: ${text}`

function warnOnce(kind: string, message: string, advice: string): void {
  if (reported.has(kind)) return
  reported.add(kind)
  const caller = callerLocation()
  process.emitWarning(caller === undefined ? message : `${message} (at ${caller})`, {
    type: 'QuorateWarning',
    code: `QUORATE_${kind}`,
    detail: `This is reported once.${advice}`,
  })
}

const FRAME = /^\s+at (?:.*?\()?(?:async )?(.+:\d+:\d+)\)?$/
/** The directory that holds all code of the client, or the file itself if an application has bundled it. */
const OWN_CODE = /^(?:.*[\\/](?:dist|src)[\\/]|.*?(?=:\d+:\d+$))/

/** Undefined if the client and the application are in one bundle. */
function callerLocation(): string | undefined {
  const lines = String(captureStack().stack).split('\n')
  const frames = lines.flatMap((line) => FRAME.exec(line)?.[1] ?? [])
  const own = OWN_CODE.exec(frames[0] ?? '')?.[0] ?? ''
  return frames.find((frame) => !frame.startsWith(own) && !frame.startsWith('node:'))
}
