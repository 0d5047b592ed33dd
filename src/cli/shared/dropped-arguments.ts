// Rejects the parts of a command line that would be dropped: a flag that is taken for a value, data or access that a
// repeated flag replaces, a flag without effect, and a misspelt variable. Defaults and variables never count as flags.
import type { EventEmitter } from 'node:events'
import { isDeepStrictEqual } from 'node:util'
import type { Command, Option } from 'commander'
import { MAIN_STORE } from '../../api/stores.ts'
import { NEVER_FATAL } from '../../server/config/settings.ts'
import { misspellingOf } from '../../server/config/unknown-variables.ts'
import { ignoredArgument, modeIgnoring, removalError } from './ignored-arguments.ts'

/** Call it before `program` parses `argv`. */
export function checkDroppedArguments(program: Command, argv: readonly string[]): void {
  observe(program, argv)
  program.hook('preAction', (_, command) => {
    // The settings of a node have further sources, so `serve` checks them itself.
    if (command.name() === 'serve') return
    const error =
      removalError(command) ??
      ignoredArgument(command, command.opts()) ??
      variableError(command) ??
      storeVariableError(command)
    if (error !== undefined) command.error(`error: ${error}`)
  })
}

/** The variables that select the data or the access of a client. A name near any other is left to applications. */
const CLIENT_VARIABLES = new Map([
  ['--endpoints', 'QUORATE_ENDPOINTS'],
  ['--store', 'QUORATE_STORE'],
  ['--token-file', 'QUORATE_TOKEN_FILE'],
  ['--ca', 'QUORATE_CA_FILE'],
  ['--cert', 'QUORATE_CERT_FILE'],
])

/** With QUORATE_ENDPOINT instead of QUORATE_ENDPOINTS, a command would use the local cluster. */
function variableError(command: Command): string | undefined {
  for (const option of command.options) {
    const flag = option.long!
    const variable = CLIENT_VARIABLES.get(flag)
    if (variable === undefined || !needsVariable(command, option, variable)) continue
    const misspelt = misspellingOf(variable, process.env)
    if (misspelt !== undefined) return `${misspelt} is set, but has no effect; set ${variable}, or pass ${flag}`
  }
  return undefined
}

/** Whether the command would use the variable, and has no other source for its value. */
function needsVariable(command: Command, option: Option, variable: string): boolean {
  // `withVariable` does not bind an empty variable.
  const isRead = option.envVar === variable || (process.env[variable] === '' && !option.hidden)
  const isUnset = (command.getOptionValueSource(option.attributeName()) ?? 'default') === 'default'
  const hasToken = option.long === '--token-file' && Boolean(process.env['QUORATE_TOKEN'])
  return isRead && isUnset && !hasToken && modeIgnoring(command, command.opts(), option.long!) === undefined
}

/** The commands that read backups or data directories would use `main` instead of the store in QUORATE_STORE. */
function storeVariableError(command: Command): string | undefined {
  const name = process.env['QUORATE_STORE']
  const { store, allStores } = command.opts()
  if (!name || name === MAIN_STORE || store !== undefined || allStores === true) return undefined
  if (!command.options.some(({ long, hidden }) => long === '--store' && !hidden)) return undefined
  return 'QUORATE_STORE is set, but this command does not read it; unset the variable, or pass --store'
}

function observe(command: Command, argv: readonly string[]): void {
  const previous = new Map<string, { readonly typed: string; readonly value: unknown }>()
  for (const option of command.options) {
    // Runs before the option's parser, whose error would be less clear. commander's types omit the method.
    const emitter = command as unknown as EventEmitter
    emitter.prependListener(`option:${option.name()}`, (text: unknown) => {
      if (typeof text === 'string' && text.startsWith('-') && isSeparate(command, option, text, argv))
        checkValue(command, option, text)
    })
    command.on(`option:${option.name()}`, (text: unknown) => {
      const name = option.attributeName()
      const before = previous.get(name)
      const [typed, value]: [string, unknown] = [`${option.long}=${String(text)}`, command.getOptionValue(name)]
      // The values are not shown, because they may be secrets.
      if (
        before !== undefined &&
        before.typed !== typed &&
        !retains(value, before.value) &&
        !isOverridable(command, option)
      )
        command.error(`error: ${option.long} was given more than once, but takes only one value`)
      previous.set(name, { typed, value })
    })
  }
  for (const subcommand of command.commands) observe(subcommand, argv)
}

/** The flags that select neither data nor access, apart from those that take a quantity. */
const OVERRIDABLE: ReadonlySet<string> = new Set(
  [
    'note content-type consistency min-revision limit separator owner value',
    'reducers attempts tasks encoding local-dir base-port port zones zone leader-zones',
    'log-level log-format upgrade state-repair when-lost advertise',
  ].flatMap((names) => names.split(' ')),
)

/** Scripts and aliases append a flag to override their own default. */
function isOverridable(command: Command, option: Option): boolean {
  const name = option.name()
  const isQuantity = /<(?:TIME|MS|SIZE|COUNT)>$/.test(option.flags) && name !== 'at'
  return isQuantity || OVERRIDABLE.has(name) || (command.name() === 'serve' && NEVER_FATAL.has(name))
}

const retains = (value: unknown, earlier: unknown): boolean =>
  Array.isArray(value) && Array.isArray(earlier)
    ? earlier.every((item) => value.includes(item))
    : isDeepStrictEqual(value, earlier)

/** Whether this word makes the option take the next one. Short flags can be combined, as in `-ym`. */
const awaitsValue = ({ required, long, short }: Option, word = ''): boolean =>
  required && (word === long || (/^-[a-z]+$/.test(word) && `-${word.at(-1)}` === short))

function isSeparate({ options }: Command, option: Option, text: string, argv: readonly string[]): boolean {
  const end = argv.findIndex((word, at) => word === '--' && !options.some((each) => awaitsValue(each, argv[at - 1])))
  return argv.some((word, at) => (end < 0 || at < end) && word === text && awaitsValue(option, argv[at - 1]))
}

/** With an unset variable, `--note $COMMIT --dry-run` would make --dry-run the note. */
function checkValue(command: Command, { long }: Option, text: string): void {
  const [flag] = text.split('=')
  const remedy = `If that is the intended value, write ${long}=${flag}${flag === text ? '' : '=VALUE'}`
  const isLike = (option: Option): boolean =>
    option.long === flag || option.short === text || option.long?.replaceAll('-', '') === text.replaceAll('-', '')
  if (flag === '--help' || text === '--' || command.options.some(isLike))
    command.error(`error: ${long} needs a value, but is followed by the flag ${flag}, so nothing was done. ${remedy}`)
}
