// Lists the modes in which a command does not do what one of its flags asks for, where commander's `conflicts` cannot
// express that. A flag that is merely redundant, such as --yes in a dry run, is not listed.
import { existsSync, statSync } from 'node:fs'
import type { Command } from 'commander'
import { MAIN_STORE } from '../../api/stores.ts'
import { isBucket } from '../../lib/url.ts'
import { suggestedCommand } from './suggested-command.ts'

type Values = Readonly<Record<string, unknown>>

interface CommandMode {
  readonly commands: readonly string[]
  /** Completes the sentence "FLAG has no effect". */
  readonly text: string
  readonly isChosen: (options: Values, operand: string | undefined) => boolean
  /** Separated by spaces. COMMAND stands for the operands after the first. */
  readonly ignores: string
}

const hasAny = (options: Values, ...names: readonly string[]): boolean =>
  names.some((name) => options[name] !== undefined)
const isFile = (path = ''): boolean => existsSync(path) && !statSync(path).isDirectory()
const isDataDirectory = (path = ''): boolean => ['identity', 'stores'].some((name) => existsSync(`${path}/${name}`))
const isMain = ({ store = MAIN_STORE }: Values): boolean => store === MAIN_STORE

/** If several modes ignore a flag, the first one is named. */
const MODES: readonly CommandMode[] = [
  { commands: ['get'], text: 'for a range; use --json', isChosen: (_, key) => key === undefined, ignores: '--meta' },
  { commands: ['del'], text: 'for a single KEY', isChosen: (_, key) => key !== undefined, ignores: '--batches' },
  {
    commands: ['watch', 'log', 'export', 'purge'],
    text: 'without a key or a range',
    isChosen: (options, key) => key === undefined && !hasAny(options, 'prefix', 'from', 'to'),
    ignores: '--key64',
  },
  {
    commands: ['import'],
    text: 'without a prefix',
    isChosen: (options) => !hasAny(options, 'prefix', 'fromPrefix', 'prune'),
    ignores: '--key64',
  },
  {
    commands: ['import'],
    text: 'without --from-etcd',
    isChosen: ({ fromEtcd }) => fromEtcd === undefined,
    ignores: '--follow --no-follow --replace --etcd-user --etcd-password-file --etcd-ca --etcd-cert --etcd-key',
  },
  {
    commands: ['import'],
    text: 'on http:// endpoints',
    isChosen: ({ fromEtcd }) => Array.isArray(fromEtcd) && fromEtcd.every((url: string) => /^http:\/\//i.test(url)),
    ignores: '--etcd-ca --etcd-cert --etcd-key',
  },
  {
    commands: ['elect'],
    text: 'with --observe',
    isChosen: ({ observe }) => observe === true,
    ignores: 'COMMAND',
  },
  {
    commands: ['init', 'rescue'],
    text: 'on this command; --output saves the new token',
    isChosen: () => true,
    ignores: '--token-file',
  },
  {
    commands: ['rescue'],
    text: 'for main; --peer selects the node',
    isChosen: isMain,
    ignores: '--endpoints --timeout --ca --cert --key',
  },
  { commands: ['restore'], text: 'with --copy', isChosen: ({ copy }) => copy === true, ignores: '--dead' },
  {
    commands: ['restore', 'verify'],
    text: 'on a backup file',
    isChosen: (_, source) => isFile(source),
    ignores: '--cluster --accept-loss',
  },
  {
    commands: ['restore'],
    text: 'on a data directory',
    isChosen: (_, source) => isDataDirectory(source),
    ignores: '--cluster --key-file',
  },
  {
    commands: ['restore'],
    text: 'on backups',
    isChosen: (_, source) => !isDataDirectory(source),
    ignores: '--accept-distrusted',
  },
  {
    commands: ['serve'],
    text: 'without --backup-to',
    isChosen: ({ backupTo }) => backupTo === undefined,
    ignores: '--backup-every --backup-log-every --backup-keep --backup-key-file',
  },
  {
    commands: ['serve', 'create', 'list', 'verify', 'restore'],
    text: 'without an s3:// URL',
    isChosen: ({ backupTo }, place) => !isBucket(place ?? String(backupTo)),
    ignores: '--backup-region --backup-endpoint --backup-sse',
  },
]

export const modeIgnoring = (command: Command, options: Values, flag: string): CommandMode | undefined =>
  MODES.find(
    ({ commands, ignores, isChosen }) =>
      commands.includes(command.name()) && ignores.split(' ').includes(flag) && isChosen(options, command.args[0]),
  )

/** Returns an error for the first typed flag that has no effect. */
export function ignoredArgument(command: Command, options: Values): string | undefined {
  const typed = command.options
    .filter((option) => command.getOptionValueSource(option.attributeName()) === 'cli')
    .filter((option) => option.negate === (options[option.attributeName()] === false))
    .map(({ long }) => long!)
  return [...typed, ...(command.args.length > 1 ? ['COMMAND'] : [])].flatMap((flag) => {
    const mode = modeIgnoring(command, options, flag)
    return mode === undefined ? [] : [`${flag} has no effect ${mode.text}`]
  })[0]
}

/** Returns an error if --remove would ignore the named roles or grants, and remove the whole account or role. */
export function removalError(command: Command): string | undefined {
  const options = command.opts()
  const [name = '', ...roles] = command.args
  const hasParts =
    roles.length > 0 || hasAny(options, 'read', 'write', 'lock', 'readAll', 'writeAll', 'lockAll', 'cluster')
  if (options['remove'] !== true || !hasParts) return undefined
  const [whole, part, rest] =
    command.name() === 'account'
      ? ['account and its tokens', 'role', ['ROLE...']]
      : ['role', 'grant', ['--read', 'PREFIX']]
  const example = suggestedCommand(options, ['auth', command.name(), name, ...rest])
  return `--remove deletes the whole ${whole}, so it cannot be combined with a ${part}. To remove one ${part}, list all those to keep, as in: ${example}`
}
