// Creates the logger, which writes JSON or human-readable lines to stderr; stdout is reserved for data. Secrets are
// redacted, and control characters are escaped so that keys and names cannot forge log lines.
import type { DestinationStream, Logger, LoggerOptions } from 'pino'
import { requireDependency } from '../../package-root.ts'
import { isProcessExiting } from '../http/connections/node-internals.ts'
import { LineQueue } from './line-queue.ts'
import { standardError } from './log-sink.ts'

export interface LoggerSettings {
  /** The minimum level, as for `--log-level`. */
  readonly level: string
  /** Write human-readable lines instead of JSON. */
  readonly pretty: boolean
  /** Use colors. Applies only with `pretty`. */
  readonly color?: boolean
  /** The node's name, included in every line. */
  readonly node?: string
  /** Defaults to stderr. */
  readonly destination?: DestinationStream
}

export interface NodeLog {
  /** The pino logger to pass to `startNode`. */
  readonly log: Logger
  /** Writes the buffered log lines, and waits briefly if the destination is slow. Call it before the process exits. */
  flush(): void
}

/** Buffer limit while the disk is full or the reader has stalled. */
const WAITING_BYTES_MAX = 4 * 1024 * 1024

const CONTROLS = /[\p{Cc}\u2028\u2029]/gu
/** Control characters that JSON does not escape in field values. */
const UNESCAPED_CONTROLS = /[\u0080-\u009f\u2028\u2029]/g

/** The paths of fields to redact. They contain no wildcards, which would halve the speed of logging. */
const REDACTED = [
  'peerSecret',
  'config.peerSecret',
  'peerSecretAlso',
  'config.peerSecretAlso',
  'headers.authorization',
  'req.headers.authorization',
  'request.headers.authorization',
]

/** Creates the logger that `quorate serve` uses, which redacts secrets and never blocks the node. */
export function createLogger(settings: LoggerSettings): NodeLog {
  // pino is loaded here because a static import would crash an application's ES module bundle at load time, with an
  // error that does not say how to fix it.
  const { pino } = requireDependency('pino') as typeof import('pino')
  const options: LoggerOptions = {
    level: settings.level,
    base: settings.node === undefined ? { pid: process.pid } : { pid: process.pid, node: settings.node },
    timestamp: pino.stdTimeFunctions.isoTime,
    formatters: { level: (label) => ({ level: label }) },
    redact: { paths: REDACTED, censor: '[redacted]' },
  }
  const { destination = sharedQueue() } = settings
  const log = pino(options, settings.pretty ? readable(destination, settings.color) : destination)
  if (settings.destination !== undefined) return { log, flush: () => {} }
  reportLost = (lost) =>
    log.error({ lost }, `${lost} log lines were dropped, because the reader stalled or the disk was full`)
  return { log, flush: () => sharedQueue().flushSync() }
}

/** Writes a line that a child process has already formatted. */
export const writeLogLine = (line: string): void => sharedQueue().write(line)

/** Reports dropped lines through the most recently created logger. */
let reportLost: (lost: number) => void = () => {}
type StderrQueue = Pick<LineQueue, 'write' | 'flushSync'>
let queue: StderrQueue | undefined

/** All loggers in the process share one queue, because they share stderr. */
const sharedQueue = (): StderrQueue => (queue ??= openQueue())

/** The process may belong to an application, so it has an exit listener only while lines are buffered. */
function openQueue(): StderrQueue {
  const lines = new LineQueue(standardError(), {
    bytesMax: WAITING_BYTES_MAX,
    onRoom: (lost) => reportLost(lost),
    onEmpty: () => process.off('exit', flushSync),
  })
  function flushSync(): void {
    lines.flushSync()
    if (lines.missing === 0) process.off('exit', flushSync)
  }
  function write(line: string): void {
    if (process.listenerCount('exit', flushSync) === 0) process.on('exit', flushSync)
    lines.write(line)
    if (isProcessExiting()) flushSync()
  }
  return { write, flushSync }
}

function readable(destination: DestinationStream, colorize = false): DestinationStream {
  const { prettyFactory } = requireDependency('pino-pretty') as typeof import('pino-pretty')
  const format = prettyFactory({
    colorize,
    translateTime: 'SYS:HH:MM:ss.l',
    // Omit fields that are constant or that the message already contains.
    ignore: 'pid,hostname,node,role,leader,channel',
    singleLine: true,
    messageFormat: (entry, messageKey) =>
      escaped(typeof entry[messageKey] === 'string' ? entry[messageKey] : '', CONTROLS),
    errorLikeObjectKeys: ['err', 'error'],
  })
  return { write: (line) => destination.write(escaped(format(line), UNESCAPED_CONTROLS)) }
}

/**
 * Escapes characters as JSON does, so that a line break or terminal sequence in a message cannot imitate another log
 * line.
 */
const escaped = (text: string, characters: RegExp): string =>
  text.replaceAll(characters, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`)
