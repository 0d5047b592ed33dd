// Runs a data command: creates its client, handles signals, and reports failures with an exit code.
import { hostname, userInfo } from 'node:os'
import { REMARK_LIMITS } from '../../api/origin.ts'
import { Client, ClientError } from '../../client/index.ts'
import type { ClientOptions, RangeOptions } from '../../client/index.ts'
import { UndiciTransport } from '../../client/network/undici-transport.ts'
import { fromBase64url } from '../../lib/bytes.ts'
import { OutputError } from './data-io.ts'
import type { DataIo } from './data-io.ts'
import type { CommonOptions, RangeCommandOptions } from './data-options.ts'
import { ImpatientTransport } from './impatient-transport.ts'
import { CommandFailure, EXIT, exitCodeOf, reportError } from './output.ts'
import type { Hints } from './output.ts'
import { SAME_SIGNAL_MS } from './signals.ts'
import type { StopSignal } from './signals.ts'

export interface CommandContext {
  readonly client: Client
  readonly io: DataIo
  /** Fires when the command must end and report the outcome of its write. The reason is the {@link StopSignal}. */
  readonly signal: AbortSignal
}

export interface CommandNature {
  /** Signals that the command handles. Other signals end the process at once. */
  readonly endsAt?: readonly StopSignal[]
  /** The command prints until it is stopped, so it also ends when stdout has lost its reader. */
  readonly isEndless?: boolean
  /** Hints for errors whose general hint does not fit this command. */
  readonly hints?: Hints
}

/** Runs a command with its own client. Failures of the user or the cluster set the exit code; only bugs reject. */
export async function runCommand(
  io: DataIo,
  options: CommonOptions,
  command: (context: CommandContext) => Promise<number>,
  { endsAt = ['SIGINT'], isEndless = false, hints }: CommandNature = {},
): Promise<void> {
  const controller = new AbortController()
  const unlisten = io.onSignals(endsAt, (signal) => {
    if (controller.signal.aborted) return
    controller.abort(signal)
    // After this time, a second signal ends the process at once.
    setTimeout(unlisten, SAME_SIGNAL_MS).unref()
  })
  const unwatch = isEndless ? io.onReaderGone(() => controller.abort()) : undefined
  let client: Client | undefined
  let exitCode: number
  try {
    client = openClient(options, { sessions: false })
    exitCode = await command({ client, io, signal: controller.signal })
  } catch (error) {
    const failure = error instanceof OutputError ? new CommandFailure('OUTPUT', EXIT.notApplied, error.message) : error
    if (!(failure instanceof ClientError) && !(failure instanceof CommandFailure)) throw failure
    await reportError(io, failure, options.json === true, hints)
    exitCode = failure instanceof ClientError ? exitCodeOf(failure) : failure.exitCode
  } finally {
    unlisten()
    unwatch?.()
    await client?.close()
  }
  io.exitWith(exitCode)
}

/**
 * Single writes use no session, because opening and closing it would be two more writes. With a timeout, the client waits for a cluster that
 * is starting; without one, it fails at once when no endpoint accepts connections.
 */
export function openClient(options: CommonOptions, { sessions }: { sessions: boolean }): Client {
  const { endpoints, timeout: timeoutMs, ca, cert, key, tokenFile } = options
  const tls = { ca, cert, key }
  const ports =
    timeoutMs === undefined ? { transport: new ImpatientTransport(endpoints, new UndiciTransport(tls)) } : {}
  return new Client({ endpoints, timeoutMs, sessions, tls, ...identityOf(tokenFile) }, ports)
}

/** The token, or without one a name for the history. Not from a flag: arguments are visible to others. A file that is named by a flag wins. */
function identityOf(tokenFile: string | undefined): Pick<ClientOptions, 'name' | 'token' | 'tokenFile'> {
  const token = process.env['QUORATE_TOKEN']?.trim() ?? ''
  if (tokenFile !== undefined) return { tokenFile }
  return token === '' ? { name: userName() } : { token }
}

/** `ada@laptop`. */
function userName(): string {
  const all = `${userOf()}@${hostname()}`.replaceAll(/\p{Cc}/gu, '')
  return Array.from(all).slice(0, REMARK_LIMITS.client).join('')
}

function userOf(): string {
  try {
    return userInfo().username
  } catch {
    // In containers, the number of the user may have no name.
    return String(process.getuid?.() ?? 'unknown')
  }
}

/** The bounds of a range. With --key64 they are base64url, like KEY. */
export function boundsOf(options: RangeCommandOptions & { readonly key64?: true }): RangeOptions {
  const bound = (name: 'prefix' | 'from' | 'to'): { [name: string]: string | Uint8Array } => {
    const text = options[name]
    return text === undefined ? {} : { [name]: argumentBytes(text, options.key64, `--${name}`) }
  }
  return { ...bound('prefix'), ...bound('from'), ...bound('to') }
}

/** The argument, decoded if it is base64url. */
export function argumentBytes(text: string, isBase64: boolean | undefined, what: string): string | Uint8Array {
  if (isBase64 !== true) return text
  const bytes = fromBase64url(text)
  if (bytes !== undefined) return bytes
  throw new CommandFailure(
    'BAD_PARAMETER',
    EXIT.usage,
    `${what} is not base64url: letters, digits, - and _ only, without = at the end`,
  )
}
