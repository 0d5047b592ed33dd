// Remembers a node's warnings and errors, so that `doctor` can quote them: those from its start, which usually still
// apply, and the latest distinct ones. It does so at every log level.
import type { MemberWarning } from '../../api/json/diagnostics.ts'
import { DAY_MS } from '../../lib/duration.ts'
import { messageOf } from '../../lib/errors.ts'
import { ownText } from '../../lib/bytes.ts'
import type { LogFields, Logger } from '../../node/ports.ts'

/** These bounds keep the report well within one message between peers. */
const STARTUP_MAX = 6
const LATEST_MAX = 8
const TEXT_MAX = 500

interface Line {
  readonly text: string
  readonly topic: MemberWarning['topic']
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

  private constructor(given: Logger & { readonly level?: string }) {
    const method =
      (level: keyof Logger) =>
      ({ topic, ...fields }: LogFields, message: string): void => {
        if ((level === 'warn' || level === 'error') && topic !== 'routine') this.#add(textOf(fields, message), topic)
        given[level](fields, message)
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
    const warningOf = ({ text, topic, count, atMs }: Line, startup: boolean): MemberWarning => {
      return { text, ...(topic && { topic }), startup, count, ageMs: Math.floor(nowMs - atMs) }
    }
    return [
      ...Array.from(this.#startup.values(), (line) => warningOf(line, true)),
      ...[...this.#latest.values()].filter(({ atMs }) => nowMs - atMs < DAY_MS).map((line) => warningOf(line, false)),
    ]
  }

  #add(whole: string, topic: Line['topic']): void {
    const text = ownText(whole.slice(0, TEXT_MAX))
    // Digits that follow a letter are kept, because they are part of a name such as n2.
    const key = text.replaceAll(/\b\d\w*/g, '')
    const isStartup = this.#startup.has(key) || (this.#isStarting && this.#startup.size < STARTUP_MAX)
    const lines = isStartup ? this.#startup : this.#latest
    const count = (lines.get(key)?.count ?? 0) + 1
    lines.delete(key)
    lines.set(key, { text, topic, count, atMs: performance.now() })
    if (this.#latest.size > LATEST_MAX) this.#latest.delete(this.#latest.keys().next().value!)
  }
}

/** Adds the field that has the cause. Other fields are left out, because they may have parts of keys. */
function textOf({ error, err, reason }: LogFields, message: string): string {
  const cause = messageOf(error ?? err ?? reason ?? '')
  return message.includes(cause) ? message : `${message} (${cause})`
}
