// Output conventions of data commands: data on stdout, errors and hints on stderr, and exit codes.
import { isUtf8 } from 'node:buffer'
import { constants } from 'node:os'
import { asBuffer } from '../../lib/bytes.ts'
import type { ClientError, ClientErrorCode, Entry } from '../../client/index.ts'
import { tlsAdvice } from '../../client/connection/tls-advice.ts'
import { OutputError, write, type DataIo, type JsonMessage, type OutputStream } from './data-io.ts'
import { mayHaveChanged } from './outcome.ts'
import type { StopSignal } from './signals.ts'

export const EXIT = {
  ok: 0,
  notApplied: 1,
  usage: 2,
  notFound: 3,
  precondition: 4,
  unavailable: 5,
  outcomeUnknown: 6,
} as const

/** 128 plus the signal number, as in shells: 130 after Ctrl-C. */
export const exitCodeOfSignal = (signal: NodeJS.Signals): number => 128 + constants.signals[signal]

/** Returns the exit code of a command that runs until it is signaled. The code is 0 after Ctrl-C. */
export const exitCodeOfStop = ({ aborted, reason }: AbortSignal): number =>
  aborted && reason !== 'SIGINT' ? exitCodeOfSignal(reason as StopSignal) : EXIT.ok

/** A failure detected by the command rather than by the client. */
export class CommandFailure extends Error {
  override readonly name = 'CommandFailure'
  readonly code: string
  readonly exitCode: number
  readonly hint: string | undefined

  constructor(code: string, exitCode: number, message: string, hint?: string) {
    super(message)
    this.code = code
    this.exitCode = exitCode
    this.hint = hint
  }
}

/** Client errors that indicate invalid usage. */
const USAGE_CODES: ReadonlySet<string> = new Set([
  'BAD_REQUEST',
  'BAD_PARAMETER',
  'KEY_REQUIRED',
  'KEY_TOO_LONG',
  'VALUE_TOO_LARGE',
  'RANGE_TOO_LARGE',
  'UNSUPPORTED_MEDIA_TYPE',
])

export function exitCodeOf(error: ClientError): number {
  if (error.outcome === 'unknown') return EXIT.outcomeUnknown
  if (error.code === 'ABORTED') return exitCodeOfSignal('SIGINT')
  if (error.code === 'PRECONDITION_FAILED' || error.code === 'OUT_OF_BOUNDS') return EXIT.precondition
  // The status of another server's response says nothing about the data.
  if (error.code === 'UNEXPECTED_ANSWER') return EXIT.unavailable
  if (error.status === 404) return EXIT.notFound
  if (USAGE_CODES.has(error.code)) return EXIT.usage
  // These are retryable, but only after the user has taken the action that the message describes.
  if (error.code === 'WOULD_LOSE_QUORUM' || error.code === 'NOT_CAUGHT_UP') return EXIT.notApplied
  return error.retryable ? EXIT.unavailable : EXIT.notApplied
}

const NO_NODE =
  'is a node running there? quorate status shows whether a majority is up. Start a cluster with quorate dev, select another with --endpoints, or wait for it with --timeout 30s'
const NO_MAJORITY = 'a majority of the nodes must be up; quorate status shows which ones are'
const LATER = 'try again later, or allow more time with --timeout'

/** Advice by error code. `unknown` applies to every error whose outcome is unknown. */
export type Hints = Readonly<Partial<Record<ClientErrorCode | 'unknown', string>>>

const HINTS: Hints = {
  COMPACTED: 'this history has been compacted; read the current state and watch from its revision',
  UNAVAILABLE: NO_NODE,
  CONNECTION_LOST: NO_NODE,
  NO_LEADER: NO_MAJORITY,
  INTERNAL: "the node's log has the cause, and quorate doctor may name it too",
  NOT_READY: 'the node is starting, behind or being repaired; quorate doctor shows why',
  TIMEOUT: LATER,
  OVERLOADED: LATER,
  UNEXPECTED_ANSWER: '--endpoints must be the HTTP ports of Quorate nodes, not their peer ports or other services',
}

/** Returns advice for the user, if there is any. `hints` overrides the default hints. */
export function hintOf(error: ClientError, hints: Hints = {}): string | undefined {
  // The message already includes the remedy. Released nodes mark such an error only by its wording (node/errors.ts).
  if (/\bthe JWT\b/i.test(error.message)) return undefined
  if (error.details['needs'] !== undefined || isUntrusted(error.cause)) return undefined
  if (typeof error.details['deleted'] === 'number') return 'run the command again to delete the remaining keys'
  if (typeof error.details['written'] === 'number') return 'run the command again to resume; unchanged keys are skipped'
  if (error.outcome === 'unknown')
    return hints.unknown ?? 'check the current state (quorate get KEY, or quorate status) before you retry the command'
  if (error.code === 'PRECONDITION_FAILED') return hintOfPrecondition(error.details['currentRevision'])
  return hints[error.code] ?? HINTS[error.code]
}

/** Whether the node was reachable but the TLS handshake failed. */
const isUntrusted = (cause: unknown): boolean => cause instanceof Error && tlsAdvice(cause.cause) !== undefined

function hintOfPrecondition(currentRevision: unknown): string | undefined {
  if (typeof currentRevision !== 'number') return undefined
  return currentRevision === 0 ? 'the key does not exist' : `the key is at revision ${currentRevision}`
}

/** Converts an error of stdout or stderr, and returns any other error unchanged. */
export function asOutputFailure(io: DataIo, error: unknown): unknown {
  if (!(error instanceof OutputError)) return error
  if (!mayHaveChanged(io)) return new CommandFailure('OUTPUT', EXIT.notApplied, error.message)
  const hint = 'the command may already have taken effect; check the current state before you retry it'
  return new CommandFailure('OUTPUT', EXIT.outcomeUnknown, error.message, hint)
}

/** Prints the error and a hint, or a single object with --json. If stderr fails, only the exit code reports it. */
export async function reportError(
  io: DataIo,
  error: ClientError | CommandFailure,
  isJson: boolean,
  hint: string | undefined,
): Promise<void> {
  const writing = isJson
    ? writeMessage(io.stderr, { error: { ...errorJson(error), ...(mayHaveChanged(io) && { outcome: 'unknown' }) } })
    : write(io.stderr, `error: ${printable(error.message)}\n${hint === undefined ? '' : `hint: ${printable(hint)}\n`}`)
  await writing.catch(ignoreOutputError)
}

export const warn = (io: Pick<DataIo, 'stderr'>, { json }: { readonly json?: true }, text: string): Promise<boolean> =>
  json === true ? writeMessage(io.stderr, { warning: text }) : write(io.stderr, `warning: ${printable(text)}\n`)

/** Warns about a likely mistake. The command has the same result even if the warning cannot be written. */
export const warnOfMistake: typeof warn = (io, options, text) => warn(io, options, text).catch(ignoreOutputError)

export function ignoreOutputError(error: unknown): false {
  if (error instanceof OutputError) return false
  throw error
}

async function writeMessage(stderr: OutputStream, message: JsonMessage): Promise<boolean> {
  if (stderr.hold === undefined) return await write(stderr, `${JSON.stringify(message)}\n`)
  stderr.hold(message)
  return true
}

/** The fields of an HTTP error response, plus those that the client adds. */
export function errorJson(error: ClientError | CommandFailure): Readonly<Record<string, unknown>> {
  const { code, message } = error
  if (!('outcome' in error)) return { code, message, outcome: 'not-applied', retryable: false }
  const { outcome, retryable, status, attempts, details } = error
  const fields = JSON.parse(JSON.stringify(details)) as object
  return { ...fields, code, message, outcome, retryable, ...(status === undefined ? {} : { status }), attempts }
}

/** Formats an entry as the HTTP API does: bytes are text if they are valid UTF-8, and base64url otherwise. */
export function entryJson(entry: Entry): Readonly<Record<string, unknown>> {
  const { contentType, createRevision, revision, version, lease, ttlMs } = entry
  // Avoid an object literal with spreads. In Node.js 20, each property after a spread would create a new hidden class
  // for every object.
  const document: Record<string, unknown> = keyJson(entry.key)
  Object.assign(document, bytesJson('value', entry.value))
  if (contentType !== 'application/octet-stream') document['contentType'] = contentType
  document['createRevision'] = createRevision
  document['modRevision'] = revision
  document['version'] = version
  if (lease !== undefined) document['lease'] = lease
  if (ttlMs !== undefined) document['ttlMs'] = ttlMs
  return document
}

/** The time, author and note of an entry, if the response included them. */
export const changeMetadataJson = ({ modifiedAt, modifiedBy, note }: Entry): object => ({
  ...(modifiedAt === undefined ? {} : { modifiedAt: modifiedAt.toISOString() }),
  ...(modifiedBy === undefined ? {} : { modifiedBy }),
  ...(note === undefined ? {} : { note }),
})

/** Formats a key or value for display on a single line. */
export function displayBytes(bytes: string | Uint8Array): string {
  if (typeof bytes === 'string') return printable(bytes)
  return isUtf8(bytes)
    ? printable(asBuffer(bytes).toString('utf8'))
    : `base64url:${asBuffer(bytes).toString('base64url')}`
}

export const keyJson = (key: string | Uint8Array): Readonly<Record<string, string>> =>
  typeof key === 'string' ? { key } : bytesJson('key', key)

export const bytesJson = (name: string, bytes: Uint8Array): Readonly<Record<string, string>> =>
  isUtf8(bytes)
    ? { [name]: asBuffer(bytes).toString('utf8') }
    : { [`${name}64`]: asBuffer(bytes).toString('base64url') }

/** JSON.stringify does not escape the control characters above ASCII, which a terminal may act on. */
export const jsonLine = (value: unknown): string =>
  `${JSON.stringify(value).replaceAll(/[\u0080-\u009f]/g, (control) => `\\u00${control.charCodeAt(0).toString(16)}`)}\n`

/** Resolves with false if stdout has been closed. */
export const writeJson = (io: DataIo, value: unknown): Promise<boolean> => write(io.stdout, jsonLine(value))

/** Writes to stdout, and fails if it has been closed, because a part of the output is of no use. */
export async function writeOrFail(io: DataIo, chunk: string | Uint8Array, what: string): Promise<void> {
  if (!(await write(io.stdout, chunk)))
    throw new CommandFailure('OUTPUT', EXIT.notApplied, `the output was closed before the ${what} was complete`)
}

/** The control characters that could do more to a terminal than lay out text. */
const TERMINAL_CONTROL = /(?!\r\n|[\t\n])\p{Cc}/gu

/** A pipe gets the exact bytes. A terminal gets no control sequences, and a final newline. */
export async function writeValue(io: DataIo, value: Uint8Array): Promise<void> {
  if (io.stdout.isTTY !== true) return void (await write(io.stdout, value))
  const text = isUtf8(value) ? asBuffer(value).toString().replaceAll(TERMINAL_CONTROL, printable) : displayBytes(value)
  await write(io.stdout, `${text}\n`)
}

/** Escapes control characters in untrusted text, such as keys and node names. */
export function printable(text: string): string {
  return text.replaceAll(/[\p{Cc}\p{Cf}]/gu, (character) => {
    const code = character.codePointAt(0)!
    return code <= 0xff ? `\\x${code.toString(16).padStart(2, '0')}` : `\\u{${code.toString(16)}}`
  })
}

/**
 * Overwrites the current line of a terminal. An empty text erases it. The text is truncated, because a line that wraps
 * could not be erased. Some terminals report a width of 0.
 */
export const redrawLine = (output: OutputStream, text: string): Promise<boolean> =>
  write(output, `\r\u001B[K${printable(text).slice(0, (output.columns || 80) - 1)}`)

export const usageError = (message: string): CommandFailure => new CommandFailure('BAD_PARAMETER', EXIT.usage, message)
