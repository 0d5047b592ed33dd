// The steps around each read of current values that the application calls.
import type { KeyRange } from '../../api/commands.ts'
import type { ClientCore } from '../core.ts'
import { isStaleRead } from '../options/option-checks.ts'
import type { GetOptions } from '../options/options.ts'
import { callingLogs, logRead, type ReadLogger } from '../sessions/attempt-log.ts'

interface CurrentRead<Options, T> {
  readonly name: string
  readonly keys: readonly KeyRange[]
  readonly send: (options: Options) => Promise<T>
  readonly record: (logger: ReadLogger, result: T) => void
}

/** Whether `readCurrent` would only send the read. */
export const isPlainRead = (core: ClientCore): boolean => core.watches.isEmpty && callingLogs(core) === undefined

/** Sends the read once the client's watches of its keys have started, and reports it to a calling transaction. */
export function readCurrent<Options extends GetOptions, T>(
  core: ClientCore,
  options: Options,
  { name, keys, send, record }: CurrentRead<Options, T>,
): Promise<T> {
  if (options.revision !== undefined) return send(options)
  const logger = logRead(core)
  // A stale read must work without a leader, which a watch needs. It can miss changes in any case.
  const reading = isStaleRead(options) ? send(options) : core.watches.after(name, keys, options, send)
  return logger === undefined ? reading : reading.then((result) => (record(logger, result), result))
}
