// Typed application settings stored under a prefix and kept up to date by a watch. Invalid values are reported and
// ignored.
import type { JsonObject } from '../../lib/objects.ts'
import type { ClientCore } from '../core.ts'
import { Txn } from '../features/txn.ts'
import { op } from '../features/txn-steps.ts'
import { Watcher } from '../features/watch.ts'
import type { WatchEvent } from '../features/watch.ts'
import { getRequest } from '../network/requests.ts'
import { pause } from '../network/pause.ts'
import { backoffMs } from '../network/retry-policy.ts'
import { inBackground } from '../network/transport.ts'
import { ClientError, argumentError } from '../values/client-error.ts'
import type { Entry } from '../values/entry.ts'
import { ALLOWED, checkOptions } from '../values/option-checks.ts'
import type { CallOptions, NotedOptions } from '../values/options.ts'
import { changesIn, firstValid, groupOf, isGroup, settingsOf, textFor, storedSetting } from './setting-values.ts'
import type {
  ParsedSetting,
  SettingGroup,
  SettingDefinition,
  SettingChanges,
  SettingValues,
  StoredSetting,
} from './setting-values.ts'
import { warn } from '../values/warning.ts'
import { UnknownSettings } from './unknown-settings.ts'

/** Maximum number of consecutive invalid values to skip when searching the history for the last valid one. */
const LOOK_BACK_MAX = 20

export interface SettingsOptions extends CallOptions {
  /**
   * Called when a value is invalid, a key matches no setting, a listener throws, or the settings cannot be read.
   * Default: emit a process warning.
   */
  readonly onProblem?: ((problem: Error) => void) | undefined
  /**
   * If true, keys under the prefix that match no setting are not reported. Use it if the prefix also holds other data.
   */
  readonly ignoreUnknownKeys?: boolean | undefined
  /**
   * If true and the store is unavailable at startup, `settings` resolves with the defaults within `timeoutMs` instead
   * of rejecting. The stored values are then loaded in the background. Every setting needs a default.
   */
  readonly fallbackToDefaults?: boolean | undefined
}

/**
 * Each setting has its own default or schema. With one schema for all settings, a single invalid value would block the
 * others.
 */
export type Defaults<D> = D & { readonly '~standard'?: never }

interface State extends ParsedSetting {
  /**
   * Identifies the stored value, even an invalid one. The revision alone is not enough, because a re-created store can
   * reuse it.
   */
  readonly source: string | undefined
}

type Listener<D> = (values: SettingValues<D>, previous: SettingValues<D>) => unknown

/** Live application settings. They do not keep the process alive. */
export class Settings<D extends object> implements AsyncDisposable {
  readonly #core: ClientCore
  readonly #prefix: string
  readonly #options: SettingsOptions
  readonly #group: SettingGroup
  readonly #settings: readonly SettingDefinition[]
  readonly #keys: ReadonlySet<string>
  readonly #unknown: UnknownSettings | undefined
  readonly #controller = new AbortController()
  readonly #listeners = new Set<Listener<D>>()
  /** Calls to `set` that are waiting for `values` to reach a revision. */
  readonly #waiting = new Map<AbortController, number>()
  #states: ReadonlyMap<SettingDefinition, State> = new Map()
  #values: SettingValues<D> | undefined
  #revision = -1
  /** Number of consecutive failures. */
  #failures = 0
  #isFailureReported = false
  /**
   * Problems that have not been reported yet. A set removes duplicates, because one stored value can be invalid for
   * several settings.
   */
  readonly #problems = new Set<string>()
  #ended: Promise<void> = Promise.resolve()

  private constructor(core: ClientCore, prefix: string, definitions: D, options: SettingsOptions) {
    checkOptions(options, ALLOWED.settings)
    if (typeof prefix !== 'string') throw argumentError('BAD_PARAMETER', 'the prefix of settings must be a string')
    if (typeof definitions !== 'object' || definitions === null || '~standard' in definitions)
      throw argumentError(
        'BAD_PARAMETER',
        'settings() requires an object with a default or schema for each setting, such as { timeout: 30 }',
      )
    this.#core = core
    this.#prefix = prefix === '' || prefix.endsWith('/') ? prefix : `${prefix}/`
    this.#options = options
    this.#group = groupOf(definitions, this.#prefix)
    this.#settings = settingsOf(this.#group)
    this.#keys = new Set(this.#settings.flatMap(({ keys }) => keys))
    if (options.ignoreUnknownKeys !== true) this.#unknown = new UnknownSettings(this.#group, this.#prefix)
  }

  /** @internal */
  static async open<D extends object>(
    core: ClientCore,
    prefix: string,
    definitions: D,
    options: SettingsOptions = {},
  ): Promise<Settings<D>> {
    const settings = new Settings(core, prefix, definitions, options)
    const { signal } = options
    const unlisten = signal && core.context.abortListeners.add(signal, () => settings.#controller.abort(signal.reason))
    if (signal?.aborted === true) settings.#controller.abort(signal.reason)
    await new Promise<void>((resolve, reject) => {
      settings.#ended = settings.#run(resolve).then(unlisten, (error: unknown) => {
        unlisten?.()
        reject(error)
      })
    })
    return settings
  }

  /** An immutable snapshot of the current values. Each change replaces the whole object. */
  get values(): SettingValues<D> {
    return this.#values!
  }

  /** False while `fallbackToDefaults` is in effect and nothing has been read from the store yet. */
  get isLoaded(): boolean {
    return this.#revision >= 0
  }

  /**
   * Writes settings in one transaction, and resolves once `values` reflects them. If the watch is disconnected, it
   * resolves at the timeout and `values` catches up later. Rejects with BAD_PARAMETER, writing nothing, if any value is
   * invalid.
   */
  async set(changes: SettingChanges<D>, options: NotedOptions = {}): Promise<void> {
    checkOptions(options, ALLOWED.noted)
    const changed = changesIn(this.#group, changes)
    const texts = await Promise.all(changed.map(([setting, value]) => textFor(setting, value)))
    if (texts.length === 0) return
    const { timeoutMs = this.#core.timeoutMs, signal } = options
    const endMs = this.#core.context.clock.now() + timeoutMs
    const steps = changed.map(([{ keys }], at) => op.put(keys[0]!, texts[at]!))
    const { revision } = await new Txn(this.#core, [], steps, []).commit(options)
    await this.#waitForRevision(revision, endMs, signal)
  }

  /**
   * Calls `listener` after each change with the new and the previous values. Returns a function that removes the
   * listener.
   */
  onChange(listener: Listener<D>): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** Stops the updates. The values remain readable. */
  async close(): Promise<void> {
    this.#controller.abort()
    await this.#ended
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  /** Resolves when `values` reaches the revision, or at `endMs` at the latest. */
  async #waitForRevision(revision: number, endMs: number, signal: AbortSignal | undefined): Promise<void> {
    const { context } = this.#core
    if (this.#revision >= revision || this.#controller.signal.aborted || signal?.aborted === true) return
    const applied = new AbortController()
    this.#waiting.set(applied, revision)
    const unlisten = signal && context.abortListeners.add(signal, () => applied.abort())
    await pause(context, Math.max(0, endMs - context.clock.now()), applied.signal)
    unlisten?.()
    this.#waiting.delete(applied)
  }

  #wake(revision: number): void {
    for (const [applied, awaited] of this.#waiting) if (awaited <= revision) applied.abort()
  }

  /**
   * Rejects if the initial load fails. After that, it retries every failure until the settings or the client are
   * closed.
   */
  async #run(onOpen: () => void): Promise<void> {
    const { context } = this.#core
    const { signal } = this.#controller
    const background = { ...context, clock: inBackground(context.clock) }
    for (;;) {
      try {
        await this.#follow(onOpen)
      } catch (error) {
        const { code, retryable } = error instanceof ClientError ? error : { code: undefined, retryable: false }
        if (this.#values === undefined && code !== 'COMPACTED') {
          // A proxy in front of an unavailable store responds with its own error page.
          const isOutage = retryable || code === 'UNEXPECTED_ANSWER'
          if (this.#options.fallbackToDefaults !== true || !isOutage || !(await this.#useDefaults())) throw error
          this.#report(`using the defaults for the settings under ${this.#prefix} until the store is available`, error)
          this.#isFailureReported = !retryable
          onOpen()
        }
        if (signal.aborted || code === 'CLOSED') break
        if (!retryable && code !== 'COMPACTED' && !this.#isFailureReported) {
          this.#isFailureReported = true
          this.#report(`the settings under ${this.#prefix} cannot be updated until this error is resolved`, error)
        }
        await pause(background, backoffMs(this.#failures++, 0, context.prng), signal)
      }
    }
    this.#wake(Infinity)
  }

  /** Sets `values` to the defaults. Returns false if a setting has none. */
  async #useDefaults(): Promise<boolean> {
    const states = new Map<SettingDefinition, State>()
    for (const setting of this.#settings) {
      const found = await firstValid(setting, [undefined])
      if (!('value' in found)) return false
      states.set(setting, { ...found, source: undefined })
    }
    this.#states = states
    this.#values = valuesOf(this.#group, states, undefined) as SettingValues<D>
    return true
  }

  async #follow(onOpen: () => void): Promise<void> {
    const entries = new Map<string, Entry>()
    const { signal } = this.#controller
    const options = { prefix: this.#prefix, initial: true, timeoutMs: this.#options.timeoutMs, signal }
    const watch = new Watcher(this.#core, options, { isBackground: true })
    this.#unknown?.startListing()
    for await (const event of watch.untilClosed) {
      if (event.kind === 'delete') {
        entries.delete(event.keyText)
        this.#unknown?.delete(event.keyText)
      } else if (event.kind === 'put') {
        if (this.#keys.has(event.keyText)) entries.set(event.keyText, event.entry)
        this.#unknown?.put(event.entry)
      }
      // Apply the initial listing, and all changes in a transaction, as one update.
      if ((watch.revision ?? -1) < event.revision) continue
      await this.#apply(entries, event)
      onOpen()
      this.#failures = 0
      this.#isFailureReported = false
    }
  }

  async #apply(entries: ReadonlyMap<string, Entry>, { kind, revision }: WatchEvent): Promise<void> {
    // Unknown keys are reported first, because a typo may be the reason that a required setting is missing.
    const unknown = this.#unknown?.takeReport()
    if (unknown !== undefined) this.#report(unknown)
    const states = new Map<SettingDefinition, State>()
    for (const setting of this.#settings) states.set(setting, await this.#stateOf(setting, entries, kind === 'sync'))
    for (const problem of this.#problems) this.#report(problem)
    this.#problems.clear()
    const previous = this.#values
    const values = valuesOf(this.#group, states, previous as JsonObject | undefined) as SettingValues<D>
    this.#states = states
    this.#values = values
    this.#revision = revision
    if (previous !== undefined && values !== previous)
      for (const listener of this.#listeners) void this.#call(listener, values, previous)
    this.#wake(revision)
  }

  async #call(listener: Listener<D>, values: SettingValues<D>, previous: SettingValues<D>): Promise<void> {
    try {
      await listener(values, previous)
    } catch (error) {
      this.#report(`a listener for the settings under ${this.#prefix} failed`, error)
    }
  }

  /** `isListed` is true after a full listing, when changes (including the last valid value) may have been missed. */
  async #stateOf(setting: SettingDefinition, entries: ReadonlyMap<string, Entry>, isListed: boolean): Promise<State> {
    const known = this.#states.get(setting)
    const stored = storedSetting(setting, entries)
    const source = stored && JSON.stringify(stored)
    if (known !== undefined && known.source === source) return known
    const found = await firstValid(setting, stored?.candidates ?? [undefined])
    if ('value' in found) return { ...kept(found, known), source }
    const valid = isListed ? await this.#lastValid(setting, stored) : known
    const problem =
      stored === undefined
        ? `the setting ${setting.keys[0]} is missing and has no default`
        : `the setting ${stored.key}${stored.by === undefined ? '' : `, written by ${stored.by},`} ${found.problem}`
    if (valid === undefined) throw argumentError('BAD_PARAMETER', problem)
    this.#problems.add(`${problem}; using ${valid.candidate === undefined ? 'the default' : 'the last valid value'}`)
    return { ...kept(valid, known), source }
  }

  /**
   * Finds the last valid value in the history, so that processes that start later use the same value. Falls back to the
   * current value, then to the default.
   */
  async #lastValid(setting: SettingDefinition, invalid: StoredSetting | undefined): Promise<ParsedSetting | undefined> {
    const { signal } = this.#controller
    let stored = invalid
    for (let steps = 0; steps < LOOK_BACK_MAX && stored !== undefined && stored.revision > 1; steps++) {
      const revision = stored.revision - 1
      const options = { timeoutMs: this.#options.timeoutMs, signal }
      const reads = setting.keys.map((key) => this.#core.run(getRequest(key, { revision }), options))
      const earlier = await Promise.all(reads).catch((error: unknown) => {
        if (error instanceof ClientError && !error.retryable) return undefined
        throw error
      })
      if (earlier === undefined) break
      stored = storedSetting(setting, new Map(earlier.flatMap((entry) => (entry ? [[entry.keyText, entry]] : []))))
      const found = await firstValid(setting, stored?.candidates ?? [undefined])
      if ('value' in found) return found
    }
    const known = this.#states.get(setting)
    if (known !== undefined) return known
    const fallback = await firstValid(setting, [undefined])
    return 'value' in fallback ? fallback : undefined
  }

  #report(message: string, cause?: unknown): void {
    const reason = cause instanceof Error ? `: ${cause.message}` : ''
    const problem = new Error(message + reason, cause === undefined ? undefined : { cause })
    try {
      const { onProblem = warn } = this.#options
      onProblem(problem)
    } catch (error) {
      warn(problem)
      warn(error)
    }
  }
}

/** Reuses the previous value if it is equal, so that applications can detect changes with `===`. */
const kept = (found: ParsedSetting, known: ParsedSetting | undefined): ParsedSetting =>
  known !== undefined &&
  found.candidate !== undefined &&
  JSON.stringify(found.candidate) === JSON.stringify(known.candidate)
    ? known
    : found

/** Builds the `values` object, reusing unchanged groups. */
function valuesOf(
  group: SettingGroup,
  states: ReadonlyMap<SettingDefinition, State>,
  previous: JsonObject | undefined,
): JsonObject {
  const members = [...group].map(([name, member]) => {
    const before = previous?.[name]
    return [name, isGroup(member) ? valuesOf(member, states, before as JsonObject) : states.get(member)!.value] as const
  })
  if (previous !== undefined && members.every(([name, value]) => Object.is(value, previous[name]))) return previous
  return Object.freeze(Object.fromEntries(members))
}
