// Remembers a node's warnings and errors, so that `doctor` can quote them: those from its start, which usually still
// apply, and the latest distinct ones. It does so at every log level.
import type { Logger } from 'pino'
import type { MemberWarning } from '../../api/json/diagnostics.ts'
import { DAY_MS } from '../../lib/duration.ts'
import { messageOf } from '../../lib/errors.ts'
import { ownText } from '../../lib/bytes.ts'

/** These bounds keep the report well within one message between peers. */
const STARTUP_MAX = 6
const LATEST_MAX = 8
const TEXT_MAX = 500

/** A healthy cluster logs these after any restart or busy moment, and `doctor` has checks for lasting cases. */
const ROUTINE = /ms: waited \d|requests were slow in the last|^cannot reach \S+ at |^the link to \S+ is slow/

const TOPICS: readonly (readonly [NonNullable<MemberWarning['topic']>, RegExp])[] = [
  ['certificate', /; renew it$/],
  ['disk-space', /^free disk space is below/],
  ['divergence', /^The states? of /],
  ['fault', /^erasing purged values failed|the files of the state|^(?:cannot read the keys of|ignoring) the JWT/],
  ['backup-conflict', /^scheduled backups have stopped/],
  ['slowness', /^this node is stalled|^(?:the disk of this node|apply on this node|replication to \S+) is slow/],
]

interface Line {
  readonly text: string
  readonly count: number
  readonly atMs: number
}

const LOGS = new WeakMap<Logger, WarningLog>()

export class WarningLog {
  /** Has only the members that a node uses, because the given logger may belong to an application. */
  readonly logger: Logger
  readonly #startup = new Map<string, Line>()
  /** Oldest first. */
  readonly #latest = new Map<string, Line>()
  #isStarting = true

  /** Given the `logger` of an instance, it returns that instance. So the warnings outlast a restart in one process. */
  static of(logger: Logger): WarningLog {
    return LOGS.get(logger) ?? new WarningLog(logger)
  }

  private constructor(given: Logger) {
    const method =
      (level: 'debug' | 'info' | 'warn' | 'error') =>
      (...args: [object, string] | [string]): void => {
        if (level === 'warn' || level === 'error') this.#add(textOf(args[0], args[1]))
        given[level](...(args as [object, string]))
      }
    this.logger = {
      debug: method('debug'),
      info: method('info'),
      warn: method('warn'),
      error: method('error'),
      get level() {
        return given.level
      },
    } as Logger
    LOGS.set(this.logger, this)
  }

  endStartup(): void {
    this.#isStarting = false
  }

  list(): MemberWarning[] {
    const nowMs = performance.now()
    const warningOf = ({ text, count, atMs }: Line, startup: boolean): MemberWarning => {
      const [topic] = TOPICS.find(([, pattern]) => pattern.test(text)) ?? []
      return { text, ...(topic && { topic }), startup, count, ageMs: Math.floor(nowMs - atMs) }
    }
    return [
      ...Array.from(this.#startup.values(), (line) => warningOf(line, true)),
      ...[...this.#latest.values()].filter(({ atMs }) => nowMs - atMs < DAY_MS).map((line) => warningOf(line, false)),
    ]
  }

  #add(whole: string): void {
    if (ROUTINE.test(whole)) return
    const text = ownText(whole.slice(0, TEXT_MAX))
    // Digits that follow a letter are kept, because they are part of a name such as n2.
    const key = text.replaceAll(/\b\d\w*/g, '')
    const isStartup = this.#startup.has(key) || (this.#isStarting && this.#startup.size < STARTUP_MAX)
    const lines = isStartup ? this.#startup : this.#latest
    const count = (lines.get(key)?.count ?? 0) + 1
    lines.delete(key)
    lines.set(key, { text, count, atMs: performance.now() })
    if (this.#latest.size > LATEST_MAX) this.#latest.delete(this.#latest.keys().next().value!)
  }
}

/** Adds the field that has the cause. Other fields are left out, because they may have parts of keys. */
function textOf(fields: object | string, message = ''): string {
  if (typeof fields === 'string') return fields
  const { error, err, reason } = fields as Readonly<Record<string, unknown>>
  const cause = messageOf(error ?? err ?? reason ?? '')
  return message.includes(cause) ? message : `${message} (${cause})`
}
