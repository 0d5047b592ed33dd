// `quorate lock` and `quorate elect`: holds a lock or leadership while a command runs, or until Ctrl-C.
import { issuerOf } from '../../client/errors/issuer.ts'
import { ClientError, type CallOptions, type Leader } from '../../client/index.ts'
import { formatStoreIdentity, type StoreIdentity } from '../../api/store-identity.ts'
import { messageOf } from '../../lib/errors.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import type { ElectCommandOptions, LockCommandOptions } from '../shared/data-options.ts'
import { checkRunnable, runLockedCommand } from './locked-command.ts'
import { anyAborted } from '../data/lease.ts'
import {
  bytesJson,
  CommandFailure,
  EXIT,
  exitCodeOfSignal,
  exitCodeOfStop,
  printable,
  displayBytes,
  warn,
  usageError,
  writeJson,
} from '../shared/output.ts'
import { runCommand, type CommandContext } from '../shared/run-command.ts'
import { STOP_SIGNALS, type StopSignal } from '../shared/signals.ts'
import { recordChange } from '../shared/outcome.ts'

/**
 * Timeout for releasing the lock after a signal. Together with the command's grace period, it is less than the ten
 * seconds after which container engines send SIGKILL.
 */
const RELEASE_TIMEOUT_MS = 1_500

/** A held lock or leadership, and the command to run under it. */
interface HeldLock {
  readonly what: 'lock' | 'election'
  readonly name: string
  readonly words: readonly string[]
  readonly options: LockCommandOptions
  readonly token: number
  readonly store: StoreIdentity | undefined
  /** Aborted when the lock or leadership is lost. */
  readonly lost: AbortSignal
  readonly release: (options: CallOptions) => Promise<void>
}

export const lock = (io: DataIo, name: string, words: readonly string[], options: LockCommandOptions): Promise<void> =>
  runCommand(
    io,
    options,
    async (context) => {
      checkRunnable(words)
      checkNotSubcommand('lock', name, words)
      const { ttl: ttlMs, wait: waitMs, owner } = options
      const { signal, onProblem } = context
      const held = await awaitAcquisition(
        signal,
        context.client.lock(name, { ttlMs, waitMs, owner, signal, onProblem }),
      )
      const giveBack = (callOptions: CallOptions): Promise<void> => held.release(callOptions)
      return hold(context, {
        what: 'lock',
        name,
        words,
        options,
        token: held.token,
        store: issuerOf(held),
        lost: held.signal,
        release: giveBack,
      })
    },
    { stopSignals: STOP_SIGNALS, sessions: true, isBounded: options.wait !== undefined },
  )

export function elect(io: DataIo, name: string, words: readonly string[], options: ElectCommandOptions): Promise<void> {
  if (options.observe === true)
    return runCommand(io, options, (context) => observe(context, name, options), { isStreaming: true })
  return runCommand(
    io,
    options,
    async (context) => {
      checkRunnable(words)
      checkNotSubcommand('election', name, words)
      const { ttl: ttlMs, wait: waitMs, owner, value = '' } = options
      const { signal, onProblem } = context
      const campaign = context.client.election(name).campaign(value, { ttlMs, waitMs, owner, signal, onProblem })
      const leadership = await awaitAcquisition(signal, campaign)
      const giveBack = (callOptions: CallOptions): Promise<void> => leadership.resign(callOptions)
      return hold(context, {
        what: 'election',
        name,
        words,
        options,
        token: leadership.token,
        store: issuerOf(leadership),
        lost: leadership.signal,
        release: giveBack,
      })
    },
    { stopSignals: STOP_SIGNALS, sessions: true, isBounded: options.wait !== undefined },
  )
}

/** Without a command to run, `quorate lock list` would hold the lock `list` until Ctrl-C. */
function checkNotSubcommand(what: HeldLock['what'], name: string, words: readonly string[]): void {
  if (words.length > 0 || !['list', 'ls', 'show', 'status', 'info', 'help'].includes(name)) return
  throw usageError(
    `${name} is not a subcommand; quorate locks lists the locks and elections. To hold the ${what} named ${name}, give a command after --`,
  )
}

/** Reports an interrupted wait as not applied, because the waiter's entry is removed or expires. */
async function awaitAcquisition<T>(signal: AbortSignal, acquisition: Promise<T>): Promise<T> {
  try {
    return await acquisition
  } catch (error) {
    if (!(error instanceof ClientError) || error.code !== 'ABORTED') throw error
    throw new CommandFailure('ABORTED', exitCodeOfSignal(signal.reason as StopSignal), 'interrupted while waiting')
  }
}

async function observe(
  { client, io, signal, onProblem }: CommandContext,
  name: string,
  options: ElectCommandOptions,
): Promise<number> {
  const line = options.json === true ? leaderJson : leaderLine
  try {
    for await (const leader of client.election(name).observe({ signal, onProblem }))
      if (!(await write(io.stdout, line(leader)))) break
  } catch (error) {
    if (!(error instanceof ClientError) || error.code !== 'ABORTED') throw error
  }
  return EXIT.ok
}

const leaderJson = (leader: Leader | undefined): string =>
  `${JSON.stringify({ leader: leader === undefined ? null : { token: leader.token, owner: leader.owner, ...bytesJson('value', leader.value) } })}\n`

const leaderLine = (leader: Leader | undefined): string =>
  leader === undefined
    ? 'nobody leads\n'
    : `${leader.token}\t${printable(leader.owner)}\t${displayBytes(leader.value)}\n`

/** Runs the command, or waits for a signal if there is none, and then releases the lock or leadership. */
async function hold(context: CommandContext, held: HeldLock): Promise<number> {
  const { what, name, words, options, lost } = held
  const { io, signal } = context
  try {
    if (signal.aborted && words.length > 0) return exitCodeOfSignal(signal.reason as StopSignal)
    const env = environmentOf(held)
    const exitCode =
      words.length === 0
        ? await holdUntilSignal(context, held)
        : await runLockedCommand({ io, words, env, lost, ttlMs: options.ttl })
    recordChange(io)
    if (lost.aborted)
      throw new CommandFailure(
        'LEASE_NOT_FOUND',
        EXIT.notApplied,
        `the ${what} ${name} was lost; another client may hold it now (${messageOf(lost.reason)})`,
      )
    return exitCode
  } finally {
    await giveBack(context, held, signal.aborted ? { timeoutMs: RELEASE_TIMEOUT_MS } : {})
  }
}

function environmentOf({ what, name, token, store }: HeldLock): Readonly<Record<string, string>> {
  const fence = { QUORATE_FENCE: `${name}:${token}`, QUORATE_FENCE_STORE: store ? formatStoreIdentity(store) : '' }
  if (what === 'lock') return { QUORATE_LOCK_TOKEN: `${token}`, ...fence }
  // Scripts that run an election inside `quorate lock` rely on the fence of that lock.
  const isUnderLock = process.env['QUORATE_LOCK_TOKEN'] !== undefined
  return { QUORATE_LEADER_TOKEN: `${token}`, ...(isUnderLock ? {} : fence) }
}

async function holdUntilSignal(
  { io, signal }: CommandContext,
  { what, options, token, lost }: HeldLock,
): Promise<number> {
  recordChange(io)
  if (options.json === true) await writeJson(io, { token })
  else await write(io.stdout, `${what === 'lock' ? 'held' : 'leading'} with token ${token}, until Ctrl-C\n`)
  await anyAborted(signal, lost)
  return exitCodeOfStop(signal)
}

/** A failed release is only a warning, because the command has already run. */
async function giveBack(
  { io }: CommandContext,
  { what, name, options, release: giveBack }: HeldLock,
  callOptions: CallOptions,
): Promise<void> {
  try {
    await giveBack(callOptions)
  } catch (error) {
    if (!(error instanceof ClientError)) throw error
    await warn(
      io,
      options,
      `the ${what} ${name} could not be released and expires within ${options.ttl} ms: ${error.message}`,
    )
  }
}
