// Defines, validates and parses the options of data commands.
import { InvalidArgumentError, Option, type Command } from 'commander'
import { MEMBER_NAME } from '../../lib/identifiers.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import { STORE_OR_SHARD_NAME } from '../../api/stores.ts'
import { ClientError } from '../../client/errors/client-error.ts'
import { setIssuer } from '../../client/errors/issuer.ts'
import type { FenceOption } from '../../client/index.ts'
import { parseStoreIdentity } from '../../api/store-identity.ts'
import { parseEndpoints } from '../../client/connection/endpoint-address.ts'
import { parseDuration, parseNumber, parseSize, type ParsedQuantity } from '../../server/config/units.ts'
import type { PointInTimeArgument } from '../history/point-in-time.ts'
import { unquoted, pathOf } from '../../server/config/raw-values.ts'

/** The options hold this very array unless the user has given endpoints. */
export const DEFAULT_ENDPOINTS: readonly string[] = [7700, 7710, 7720].map((port) => `http://127.0.0.1:${port}`)

/** How long an export or import waits for unavailable nodes by default. */
export const TRANSFER_TIMEOUT_MS = 30_000

export interface CommonOptions {
  /** The endpoints of `main`. Commands use those in their context, which reflect `store`. */
  readonly endpoints: readonly string[]
  readonly store?: string
  /** `ca`, `cert` and `key` are paths of PEM files for HTTPS. */
  readonly ca?: string
  readonly cert?: string
  readonly key?: string
  readonly tokenFile?: string | undefined
  /** The timeout in milliseconds. It is undefined unless it was given explicitly; see `openClient`. */
  readonly timeout?: number
  readonly json?: true
}

export interface KeyOptions extends CommonOptions {
  readonly key64?: true
}

export interface RangeCommandOptions {
  readonly prefix?: string
  readonly from?: string
  readonly to?: string
}

export interface NoteCommandOptions {
  readonly note?: string
}

export interface PutCommandOptions extends KeyOptions, NoteCommandOptions {
  readonly ttl?: number
  readonly lease?: string
  readonly keepTtl?: true
  readonly fence?: FenceOption
  readonly value64?: true
  readonly ifRevision?: number
  readonly ifAbsent?: true
  readonly ifExists?: true
  readonly contentType?: string
  readonly prev?: true
}

export interface GetCommandOptions extends KeyOptions, RangeCommandOptions {
  readonly revision?: number
  readonly at?: PointInTimeArgument
  readonly limit?: number
  readonly keysOnly?: true
  readonly count?: true
  readonly reverse?: true
  readonly separator?: string
  readonly consistency?: 'linearizable' | 'stale'
  readonly maxStale?: number
  readonly minRevision?: number
  readonly meta?: true
}

export interface DelCommandOptions extends KeyOptions, RangeCommandOptions, NoteCommandOptions {
  readonly all?: true
  readonly batches?: boolean
  readonly fence?: FenceOption
  readonly ifRevision?: number
  readonly ifExists?: true
  readonly prev?: true
}

export interface AddCommandOptions extends KeyOptions, NoteCommandOptions {
  readonly ifRevision?: number
  readonly fence?: FenceOption
}

export interface TouchCommandOptions extends AddCommandOptions {
  readonly ttl?: number
}

export interface CounterCommandOptions extends TouchCommandOptions {
  readonly min?: bigint
  readonly max?: bigint
}

export interface WatchCommandOptions extends KeyOptions, RangeCommandOptions {
  readonly revision?: number
  readonly initial?: true
  readonly prev?: true
}

export interface LockCommandOptions extends CommonOptions {
  readonly ttl: number
  readonly wait?: number
  readonly owner?: string
}

export interface ElectCommandOptions extends LockCommandOptions {
  readonly value?: string
  readonly observe?: true
}

export interface LeaseGrantOptions extends CommonOptions {
  readonly keep?: true
}

export interface StatusCommandOptions extends CommonOptions {
  readonly check?: true
}

const TIMEOUT_DEFAULT = `${WIRE_LIMITS.timeoutMsDefault / 1_000}s without progress`
const TIMEOUT = 'time limit for the whole command, including retries, such as 500ms or 10s'

/**
 * Adds the options common to all data commands. `timeoutOf` is the help text of --timeout. `timeoutMs` only sets the
 * default shown in the help, so a command that overrides it must also pass that timeout to its client calls.
 */
export const withCommonOptions = (command: Command, timeoutOf?: string, timeoutMs?: number): Command =>
  withConnectionOptions(command, timeoutOf, timeoutMs).addOption(
    withVariable(
      new Option('--store <NAME>', 'the store, or one shard such as events.3 (default: main)'),
      'QUORATE_STORE',
    ).argParser(storeName),
  )

/** Like {@link withCommonOptions}, for commands that apply to the whole cluster. They ignore QUORATE_STORE. */
export const withClusterOptions = (command: Command, timeoutOf?: string): Command =>
  withConnectionOptions(command, timeoutOf).addOption(
    new Option('--store <NAME>').hideHelp().argParser(() => {
      throw new InvalidArgumentError(
        'This command applies to the whole cluster. For the commands that manage stores, see quorate store --help.',
      )
    }),
  )

export const withConnectionOptions = (command: Command, timeoutOf = TIMEOUT, timeoutMs?: number): Command =>
  command
    .addOption(
      withVariable(
        new Option('--endpoints <URLS>', 'comma-separated node URLs, or HOST:PORT (HTTPS with --ca or --cert)'),
        'QUORATE_ENDPOINTS',
      )
        .default(DEFAULT_ENDPOINTS, DEFAULT_ENDPOINTS.join(','))
        .argParser(endpoints),
    )
    .addOption(
      withVariable(
        new Option(
          '--timeout <TIME>',
          `${timeoutOf} (default: ${timeoutMs === undefined ? TIMEOUT_DEFAULT : `${timeoutMs / 1_000}s`})`,
        ),
        'QUORATE_TIMEOUT',
      ).argParser(timeout),
    )
    .addOption(
      withVariable(new Option('--ca <FILE>', 'CA certificate for verifying HTTPS endpoints'), 'QUORATE_CA_FILE'),
    )
    .addOption(withVariable(new Option('--cert <FILE>', 'client certificate for HTTPS endpoints'), 'QUORATE_CERT_FILE'))
    .addOption(withVariable(new Option('--key <FILE>', 'private key for --cert'), 'QUORATE_KEY_FILE'))
    .addOption(
      withVariable(
        new Option('--token-file <FILE>', 'file that contains the access token; alternatively set QUORATE_TOKEN'),
        'QUORATE_TOKEN_FILE',
      ),
    )
    .option('--json', 'print results and errors as JSON')
    .hook('preAction', () => {
      const { endpoints: given, ca, cert } = command.opts<CommonOptions>()
      if (given !== DEFAULT_ENDPOINTS)
        command.setOptionValue('endpoints', parseEndpoints(given, (ca ?? cert) !== undefined))
    })

/**
 * Binds an option to an environment variable. As for `serve`, an empty variable counts as unset, because shells and
 * Compose expand missing variables to empty strings.
 */
export const withVariable = (option: Option, name: string): Option =>
  process.env[name] === '' ? option : option.env(name)

export const withKeyOptions = (command: Command, timeoutOf?: string): Command =>
  withCommonOptions(command.option('--key64', 'KEY is base64url, for binary keys'), timeoutOf)

export const ifRevisionOption = (): Option =>
  new Option('--if-revision <N>', "only if the key's revision is N (0: only if it does not exist)")
    .argParser(wholeNumber)
    .conflicts(['ifAbsent', 'ifExists'])

export const ifAbsentOption = (): Option =>
  new Option('--if-absent', 'only if the key does not exist').conflicts('ifExists')

export const ifExistsOption = (): Option => new Option('--if-exists', 'only if the key exists')

export const withRangeOptions = (command: Command): Command =>
  command
    .option('--prefix <TEXT>', 'all keys with this prefix; --from and --to narrow it')
    .option('--from <KEY>', 'the first key of a range')
    .option('--to <KEY>', 'the end of a range (exclusive)')

/** A command that changes keys never takes an empty prefix for all of them. */
export const allOption = (): Option => new Option('--all', 'every key of the store').conflicts(['prefix', 'from'])

export const noteOption = (): Option => new Option('-m, --note <TEXT>', 'reason for the change, shown by quorate log')

export const fenceOption = (): Option =>
  new Option('--fence <LOCK:TOKEN>', 'only if this fencing token still holds the lock or leads the election').argParser(
    fence,
  )

/** Accepts member names separated by spaces or, like other lists such as --endpoints, by commas. */
export const splitNames = (words: readonly string[]): readonly string[] =>
  words.flatMap((names) => names.split(',')).filter((name) => name !== '')

/** Returns whether the command targets one key or a range, or undefined if neither or both were given. */
export function keysOf(
  key: string | undefined,
  { prefix, from, to }: RangeCommandOptions,
): 'one' | 'range' | undefined {
  const isRange = prefix !== undefined || from !== undefined || to !== undefined
  if ((key !== undefined) === isRange) return undefined
  return isRange ? 'range' : 'one'
}

/** Converts an option name to its flag: `ifRevision` becomes `--if-revision`. */
export const flagOf = (name: string): string => `--${name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`

/**
 * Splits at the last colon, because the lock name may contain colons. The fence that `quorate lock` has passed on is
 * valid only in the store of that lock.
 */
function fence(text: string): FenceOption {
  const at = text.lastIndexOf(':')
  if (at < 1) throw new InvalidArgumentError('It must have the form LOCK:TOKEN, such as deploy:17.')
  const { QUORATE_FENCE: inherited, QUORATE_FENCE_STORE: store = '' } = process.env
  const issuer = text === inherited && store !== '' ? parseStoreIdentity(store) : undefined
  return setIssuer({ name: text.slice(0, at), token: wholeNumber(text.slice(at + 1)) }, issuer)
}

/** Normalizes the value of every option that takes a file or directory, before the option's own parser sees it. */
export function withPathParsers(command: Command): void {
  for (const option of command.options) {
    // The PATH of --keep-object lies within a document.
    if (!/ <(?:FILE|FOLDER|DIR|PATH|PLACE)>$/.test(option.flags) || option.long === '--keep-object') continue
    const parse = option.parseArg?.bind(option)
    option.argParser((text, previous: unknown) => (parse === undefined ? pathOf(text) : parse(pathOf(text), previous)))
  }
  command.commands.forEach(withPathParsers)
}

/**
 * Ignores surrounding whitespace and quotes, because env files can leave a carriage return or literal quotes in a
 * value.
 */
export function wholeNumber(text: string): number {
  return valueOf(parseNumber(unquoted(text)))
}

export function storeName(text: string): string {
  if (STORE_OR_SHARD_NAME.test(unquoted(text))) return unquoted(text)
  throw new InvalidArgumentError(
    'It must have up to 32 lowercase letters, digits or dashes, and start with a letter. A shard is named like events.0.',
  )
}

export function memberName(text: string): string {
  if (MEMBER_NAME.test(text)) return text
  throw new InvalidArgumentError('It must have 1 to 64 letters, digits, dots, underscores or dashes.')
}

export function bytes(text: string): number {
  const size = valueOf(parseSize(unquoted(text)))
  if (size === 0) throw new InvalidArgumentError('It must be greater than 0.')
  return size
}

export function milliseconds(text: string): number {
  return valueOf(parseDuration(unquoted(text)))
}

function timeout(text: string): number {
  const ms = milliseconds(text)
  if (ms < 1 || ms > WIRE_LIMITS.timeoutMsMax)
    throw new InvalidArgumentError(`It must be from 1ms to ${WIRE_LIMITS.timeoutMsMax / 1_000}s.`)
  return ms
}

/** Only validates, because the default scheme depends on options that may follow. */
function endpoints(text: string): string[] {
  try {
    parseEndpoints(unquoted(text), false)
    return unquoted(text).split(',')
  } catch (error) {
    if (error instanceof ClientError) throw new InvalidArgumentError(`${error.message}.`)
    throw error
  }
}

function valueOf(parsed: ParsedQuantity): number {
  if ('problem' in parsed) throw new InvalidArgumentError(`It ${parsed.problem}.`)
  return parsed.value
}
