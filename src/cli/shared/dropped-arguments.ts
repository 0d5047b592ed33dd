// Detects the parts of a command line that would be silently dropped: a flag that is taken for a value, a value that a
// repeated flag replaces, and a flag without effect. Only typed flags count, never defaults or environment variables.
// Existing scripts must keep working, so most of these cause only a warning.
import type { EventEmitter } from 'node:events'
import { isDeepStrictEqual } from 'node:util'
import type { Command, Option } from 'commander'
import { monthsWarning } from '../../lib/duration.ts'
import type { DataIo } from './data-io.ts'
import { ignoredArguments, removalError } from './ignored-arguments.ts'
import { warnOfMistake } from './output.ts'

const warningsOfParsing = new WeakMap<Command, Set<string>>()

/** Call it before `program` parses `argv`. */
export function checkDroppedArguments(program: Command, argv: readonly string[], io: DataIo): void {
  observe(program, argv)
  program.hook('preAction', async (_, command) => {
    const error = removalError(command)
    if (error !== undefined) command.error(`error: ${error}`)
    // The stderr of a node is its log, so `serve` reports the warnings itself.
    if (command.name() === 'serve') return
    for (const text of argumentWarnings(command)) await warnOfMistake(io, command.opts(), text)
  })
}

/** `resolved` holds any options that have other sources than the command line. */
export const argumentWarnings = (command: Command, resolved: object = {}): string[] => [
  ...(warningsOfParsing.get(command) ?? []),
  ...ignoredArguments(command, { ...command.opts(), ...resolved }),
]

function observe(command: Command, argv: readonly string[]): void {
  const warnings = new Set<string>()
  warningsOfParsing.set(command, warnings)
  const previous = new Map<string, { readonly typed: string; readonly value: unknown }>()
  for (const option of command.options) {
    // Runs before the option's parser, whose error would be less clear. commander's types omit the method.
    const emitter = command as unknown as EventEmitter
    emitter.prependListener(`option:${option.name()}`, (text: unknown) => {
      if (typeof text === 'string' && text.startsWith('-') && isSeparate(command, option, text, argv))
        checkValue(command, option, text, warnings)
    })
    command.on(`option:${option.name()}`, (text: unknown) => {
      const name = option.attributeName()
      const before = previous.get(name)
      const [typed, value]: [string, unknown] = [`${option.long}=${String(text)}`, command.getOptionValue(name)]
      // The values are not shown, because they may be secrets.
      if (before !== undefined && before.typed !== typed && !retains(value, before.value))
        warnings.add(`${option.long} was given more than once, and only its last value is used`)
      const months = option.long === '--ttl' ? monthsWarning(String(text)) : undefined
      if (months !== undefined) warnings.add(`--ttl ${months}`)
      previous.set(name, { typed, value })
    })
  }
  for (const subcommand of command.commands) observe(subcommand, argv)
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
function checkValue(command: Command, { long }: Option, text: string, warnings: Set<string>): void {
  const [flag] = text.split('=')
  const remedy = `If that is the intended value, write ${long}=${flag}${flag === text ? '' : '=VALUE'}`
  if (flag === '--help' || command.options.some((option) => option.long === flag))
    command.error(`error: ${long} needs a value, but is followed by the flag ${flag}, so nothing was done. ${remedy}`)
  const isLike = (option: Option): boolean =>
    option.short === text || option.long?.replaceAll('-', '') === text.replaceAll('-', '')
  if (text === '--' || command.options.some(isLike))
    warnings.add(`${text} was taken as the value of ${long}. ${remedy}`)
}
