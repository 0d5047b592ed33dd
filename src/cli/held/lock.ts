// `quorate lock` and `quorate elect`: holds a lock or leadership while a command runs, or until Ctrl-C.
import type { CallOptions, Leader } from '../../client/index.ts'
import { ClientError } from '../../client/index.ts'
import { write } from '../shared/data-io.ts'
import type { DataIo } from '../shared/data-io.ts'
import type { ElectCommandOptions, LockCommandOptions } from '../shared/data-options.ts'
import { runHeldCommand } from './held-command.ts'
import { firstOf } from '../data/lease.ts'
import {
  bytesJson,
  CommandFailure,
  EXIT,
  exitCodeOfSignal,
  exitCodeOfStop,
  printable,
  shownBytes,
  writeJson,
} from '../shared/output.ts'
import { runCommand } from '../shared/run-command.ts'
import type { CommandContext } from '../shared/run-command.ts'
import { STOP_SIGNALS } from '../shared/signals.ts'
import type { StopSignal } from '../shared/signals.ts'

/**
 * Timeout for releasing the lock after a signal. Together with the command's grace period, it stays under the ten
 * seconds that container engines allow.
 */
const GIVE_BACK_MS_MAX = 1_500

/** A held lock or leadership, and the command to run under it. */
interface Held {
  readonly what: 'lock' | 'election'
  readonly name: string
  readonly words: readonly string[]
  readonly options: LockCommandOptions
  readonly token: number
  /** Aborted when the lock or leadership is lost. */
  readonly lost: AbortSignal
  readonly giveBack: (options: CallOptions) => Promise<void>
}

export const lock = (io: DataIo, name: string, words: readonly string[], options: LockCommandOptions): Promise<void> =>
  runCommand(
    io,
    options,
    async (context) => {
      const { ttl: ttlMs, wait: waitMs, owner } = options
      const { signal } = context
      const held = await inLine(signal, context.client.lock(name, { ttlMs, waitMs, owner, signal }))
      const giveBack = (how: CallOptions): Promise<void> => held.release(how)
      return hold(context, { what: 'lock', name, words, options, token: held.token, lost: held.signal, giveBack })
    },
    { endsAt: STOP_SIGNALS },
  )

export function elect(io: DataIo, name: string, words: readonly string[], options: ElectCommandOptions): Promise<void> {
  if (options.observe === true)
    return runCommand(io, options, (context) => observe(context, name, options), { isEndless: true })
  return runCommand(
    io,
    options,
    async (context) => {
      const { ttl: ttlMs, wait: waitMs, owner, value = '' } = options
      const { signal } = context
      const campaign = context.client.election(name).campaign(value, { ttlMs, waitMs, owner, signal })
      const led = await inLine(signal, campaign)
      const giveBack = (how: CallOptions): Promise<void> => led.resign(how)
      return hold(context, { what: 'election', name, words, options, token: led.token, lost: led.signal, giveBack })
    },
    { endsAt: STOP_SIGNALS },
  )
}

/** Reports an interrupted wait as not applied, because the waiter leaves the queue when its connection closes. */
async function inLine<T>(signal: AbortSignal, place: Promise<T>): Promise<T> {
  try {
    return await place
  } catch (error) {
    if (!(error instanceof ClientError) || error.code !== 'ABORTED') throw error
    throw new CommandFailure('ABORTED', exitCodeOfSignal(signal.reason as StopSignal), 'interrupted while it waited')
  }
}

async function observe(
  { client, io, signal }: CommandContext,
  name: string,
  options: ElectCommandOptions,
): Promise<number> {
  const line = options.json === true ? leaderJson : leaderLine
  try {
    for await (const leader of client.election(name).observe({ signal }))
      if (!(await write(io.stdout, line(leader)))) break
  } catch (error) {
    if (!(error instanceof ClientError) || error.code !== 'ABORTED') throw error
  }
  return EXIT.ok
}

const leaderJson = (leader: Leader | undefined): string =>
  `${JSON.stringify({ leader: leader === undefined ? null : { token: leader.token, owner: leader.owner, ...bytesJson('value', leader.value) } })}\n`

const leaderLine = (leader: Leader | undefined): string =>
  leader === undefined ? 'nobody leads\n' : `${leader.token}\t${printable(leader.owner)}\t${shownBytes(leader.value)}\n`

/** Runs the command, or waits for a signal if there is none, and then releases the lock or leadership. */
async function hold(context: CommandContext, held: Held): Promise<number> {
  const { what, name, words, options, lost } = held
  const { io, signal } = context
  try {
    if (signal.aborted && words.length > 0) return exitCodeOfSignal(signal.reason as StopSignal)
    const env = environmentOf(held)
    const exitCode =
      words.length === 0
        ? await holdUntilTold(context, held)
        : await runHeldCommand({ io, words, env, lost, ttlMs: options.ttl })
    if (lost.aborted)
      throw new CommandFailure(
        'LEASE_NOT_FOUND',
        EXIT.notApplied,
        `the ${what} ${name} was lost: another client may have it now`,
      )
    return exitCode
  } finally {
    await giveBack(io, held, signal.aborted ? { timeoutMs: GIVE_BACK_MS_MAX } : {})
  }
}

function environmentOf({ what, name, token }: Held): Readonly<Record<string, string>> {
  const fence = { QUORATE_FENCE: `${name}:${token}` }
  if (what === 'lock') return { QUORATE_LOCK_TOKEN: `${token}`, ...fence }
  // Scripts that run an election inside `quorate lock` rely on the fence of that lock.
  const isUnderLock = process.env['QUORATE_LOCK_TOKEN'] !== undefined
  return { QUORATE_LEADER_TOKEN: `${token}`, ...(isUnderLock ? {} : fence) }
}

async function holdUntilTold({ io, signal }: CommandContext, { what, options, token, lost }: Held): Promise<number> {
  if (options.json === true) await writeJson(io, { token })
  else await write(io.stdout, `${what === 'lock' ? 'held' : 'leading'} with token ${token}, until Ctrl-C\n`)
  await firstOf(signal, lost)
  return exitCodeOfStop(signal)
}

/** A failed release is only a warning, because the command has already run. */
async function giveBack(io: DataIo, { what, name, options, giveBack }: Held, how: CallOptions): Promise<void> {
  try {
    await giveBack(how)
  } catch (error) {
    if (!(error instanceof ClientError)) throw error
    const text = `the ${what} ${name} could not be released and ends within ${options.ttl} ms: ${printable(error.message)}`
    await write(io.stderr, options.json === true ? `${JSON.stringify({ warning: text })}\n` : `warning: ${text}\n`)
  }
}
