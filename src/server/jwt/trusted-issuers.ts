// Keeps the rules of --jwt-issuers-file and the keys of their issuers current. An invalid file keeps the previous
// rules. The keys are saved, so that a node that starts during an issuer's outage still accepts its tokens.
import { createHash } from 'node:crypto'
import type { Logger } from '../../node/ports.ts'
import type { MemberFault } from '../../api/json/diagnostics.ts'
import { withoutShard } from '../../api/stores.ts'
import { messageOf } from '../../lib/errors.ts'
import type { JsonObject } from '../../lib/objects.ts'
import { readSecretFile } from '../../secret-files.ts'
import { nodeFileSystem } from '../../storage/node-file-system.ts'
import { readSmallFile, replaceSmallFile } from '../../storage/small-file.ts'
import { hasKeyFile, parseJwtIssuers, type JwtIssuer } from '../config/jwt-issuers.ts'
import { IssuerKeys, type KeyListener } from './issuer-keys.ts'

const POLL_MS = 10_000

export interface TrustedIssuersOptions {
  readonly issuersFile: string
  readonly savedKeysFile: string
  /** The store that this node serves. */
  readonly store: string
  readonly logger: Pick<Logger, 'info' | 'warn' | 'error'>
}

/** By issuer. */
type SavedKeys = ReadonlyMap<unknown, readonly JsonObject[]>

const digestOf = (texts: readonly string[]): string =>
  createHash('sha256').update(texts.toSorted().join()).digest('hex').slice(0, 8)

export class TrustedIssuers {
  /** Increases whenever the rules or the keys change. */
  generation = 0
  /** Equal on members with the same rules. Undefined until the file has been valid. */
  digest: string | undefined
  readonly #options: TrustedIssuersOptions
  /** Each has only the rules for this store. */
  #issuers = new Map<unknown, IssuerKeys>()
  /** The rules in use as JSON, including the paths. */
  #loaded = ''
  /** Why the file was rejected at the latest poll, if it was. */
  #problem: string | undefined
  #saved: SavedKeys = new Map()
  /** Polls and saves run one at a time. */
  #work = Promise.resolve()
  #timer: NodeJS.Timeout | undefined

  private constructor(options: TrustedIssuersOptions) {
    this.#options = options
  }

  /** Waits for no issuer. An invalid file is no error here, so that it cannot keep a store from restarting. */
  static async open(options: TrustedIssuersOptions): Promise<TrustedIssuers> {
    const issuers = new TrustedIssuers(options)
    try {
      issuers.#saved = new Map((await readSmallFile(nodeFileSystem, options.savedKeysFile)) as SavedKeys | undefined)
    } catch (error) {
      options.logger.warn({}, `ignoring the saved keys of the JWT issuers: ${messageOf(error)}`)
    }
    issuers.#timer = setInterval(() => issuers.#enqueue(() => issuers.#poll(false)), POLL_MS).unref()
    await (issuers.#work = issuers.#poll(false))
    return issuers
  }

  get(issuer: unknown): IssuerKeys | undefined {
    return this.#issuers.get(issuer)
  }

  /**
   * Describes the keys from each file, for `doctor` to compare. Keys from a URL are left out, because members read them
   * at different times. They are settings of their own, so that older members, which omit them, do not differ.
   */
  keyFileSettings(): Record<string, string> {
    const inUse = [...this.#issuers.values()].filter(({ config }) => hasKeyFile(config) && config.rules.length > 0)
    return Object.fromEntries(
      inUse.map(({ config, all }) => [
        `jwt-issuers-file (key file of ${config.issuer})`,
        all.length === 0 ? 'no keys' : `keys ${digestOf(all.map((jwk) => JSON.stringify(jwk)))}`,
      ]),
    )
  }

  faults(): MemberFault[] {
    const unreadable = [...this.#issuers.values()].flatMap(({ config, failure }): MemberFault[] =>
      failure === undefined || config.rules.length === 0
        ? []
        : [{ kind: 'unreadable-keys', reason: `${config.issuer}: ${failure}` }],
    )
    return this.#problem === undefined
      ? unreadable
      : [{ kind: 'invalid-issuers', reason: this.#problem }, ...unreadable]
  }

  /** Reads the file and all keys now, and logs the result even if nothing has changed. */
  reload(): void {
    this.#enqueue(() => this.#poll(true))
  }

  async close(): Promise<void> {
    clearInterval(this.#timer)
    this.#timer = undefined
    await this.#work
    for (const keys of this.#issuers.values()) keys.close()
  }

  #enqueue(task: () => Promise<void>): void {
    if (this.#timer !== undefined) this.#work = this.#work.then(task)
  }

  /** A file that is only partly written is not valid JSON, so one read suffices. */
  async #poll(isForced: boolean): Promise<void> {
    const { issuersFile, logger } = this.#options
    const [read] = await Promise.allSettled([readSecretFile(issuersFile)])
    try {
      const issuers = parseJwtIssuers(issuersFile, () => {
        if (read.status === 'rejected') throw read.reason
        return read.value
      })
      if (isForced || this.#problem !== undefined || JSON.stringify(issuers) !== this.#loaded) this.#use(issuers)
      this.#problem = undefined
    } catch (error) {
      if (isForced || messageOf(error) !== this.#problem)
        logger.error(
          { topic: 'fault' },
          `ignoring the JWT issuers file and keeping the previous rules: ${messageOf(error)}`,
        )
      this.#problem = messageOf(error)
    }
    for (const keys of this.#issuers.values()) if (keys.config.rules.length > 0) keys.poll()
  }

  #use(issuers: readonly JwtIssuer[]): void {
    const { store, logger } = this.#options
    const previous = this.#issuers
    this.#issuers = new Map(
      issuers.map(({ rules, ...fields }) => {
        const config = { ...fields, rules: rules.filter(({ stores }) => stores.includes(withoutShard(store))) }
        // The last good keys also outlast a change of their source, which may be a mistake.
        const saved = this.#saved.get(config.issuer) ?? []
        return [config.issuer, new IssuerKeys(config, saved, this.#listener, previous.get(config.issuer))]
      }),
    )
    for (const keys of previous.values()) keys.close()
    if ([...this.#saved.keys()].some((issuer) => !this.#issuers.has(issuer))) this.#listener.onKeys()
    this.#loaded = JSON.stringify(issuers)
    // The paths may differ between machines. Older members compute the same digest for a single audience.
    const shared = issuers.map((one) =>
      JSON.stringify([one.issuer, ...one.audiences, hasKeyFile(one) ? '' : (one.keys ?? ''), one.rules]),
    )
    this.digest = digestOf(shared)
    this.generation++
    logger.info({ issuers: issuers.map(({ issuer }) => issuer), rules: this.digest }, 'loaded the JWT issuers file')
  }

  readonly #listener: KeyListener = {
    onKeys: () => {
      this.generation++
      this.#saved = new Map(Array.from(this.#issuers, ([issuer, keys]) => [issuer, keys.all]))
      this.#enqueue(() => this.#save())
    },
    onFailure: (issuer, failure) => {
      const { logger } = this.#options
      if (failure === undefined) logger.info({}, `the keys of the JWT issuer ${issuer} are readable again`)
      else logger.warn({ topic: 'fault' }, `cannot read the keys of the JWT issuer ${issuer}: ${failure}`)
    },
  }

  async #save(): Promise<void> {
    const { savedKeysFile, logger } = this.#options
    await replaceSmallFile(nodeFileSystem, savedKeysFile, [...this.#saved]).catch((error: unknown) =>
      logger.warn(
        {},
        `cannot save the keys of the JWT issuers, so a restart starts with older ones: ${messageOf(error)}`,
      ),
    )
  }
}
