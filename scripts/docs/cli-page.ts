// The page of the CLI, from the declarations that also produce `--help`.
import { Command, type Option } from 'commander'
import { buildProgram } from '../../src/cli/main.ts'
import { withCommonOptions } from '../../src/cli/shared/data-options.ts'
import { blocks, code, codeBlock, groupBy, linkTo, prose, table, undocumented } from './markdown.ts'

const COMMON = withCommonOptions(new Command()).options

const nameOf = (command: Command): string => (command.parent ? `${nameOf(command.parent)} ` : '') + command.name()

/** Omits hidden commands and the implicit `help`. */
const subcommandsOf = (command: Command): Command[] =>
  command.commands.filter((one) => command.createHelp().visibleCommands(command).includes(one))

export function cliPage(): string {
  const program = buildProgram()
  const groups = groupBy(subcommandsOf(program), (command) => command.helpGroup().replace(':', ''))
  return blocks(
    ...groups.map(([title, commands]) => commandTable(title, commands)),
    '## Common options',
    optionTable(program, COMMON),
    '## Exit codes',
    /^Exit codes: (.+)/ms.exec(notesOf(program))![1]!.replaceAll('\n', ' ').trim(),
    ...groups.map(([title, commands]) => blocks(`## ${title}`, ...commands.map((command) => section(command, '###')))),
  )
}

const commandTable = (title: string, commands: readonly Command[]): string =>
  table(
    [title, 'Purpose'],
    commands.map((command) => [linkTo(nameOf(command)), command.summary()]),
  )

function section(command: Command, level: string): string {
  const help = command.createHelp()
  const summary = command.summary().replace(/^(.)(.*)/, (_, first: string, rest) => `${first.toUpperCase()}${rest}.`)
  return blocks(
    `${level} ${nameOf(command)}`,
    codeBlock('text', help.commandUsage(command).replaceAll(/^ +/gm, '')),
    prose(command.description() || summary) || undocumented(nameOf(command)),
    table(
      ['Argument', 'Description'],
      help.visibleArguments(command).map((one) => [code(one.name()), prose(help.argumentDescription(one))]),
    ),
    command.name() === 'serve' ? 'Its options are the [settings](settings.md).' : optionsOf(command),
    commandTable('Command', subcommandsOf(command)),
    notesOf(command),
    ...subcommandsOf(command).map((inner) => section(inner, `${level}#`)),
  )
}

/** Lists a common option only if the command describes it differently. */
function optionsOf(command: Command): string {
  const options = command
    .createHelp()
    .visibleOptions(command)
    .filter(({ long }) => long !== '--help')
  if (!options.some(({ long }) => long === '--endpoints')) return optionTable(command, options)
  const own = options.filter((option) => !COMMON.some(({ description }) => description === option.description))
  const absent = COMMON.filter(({ long }) => !options.some((option) => option.long === long))
  const except = absent.length === 0 ? '' : `, except ${absent.map(({ long }) => code(long!)).join(', ')}`
  return blocks(optionTable(command, own), `Accepts the [common options](#common-options)${except}.`)
}

const optionTable = (command: Command, options: readonly Option[]): string =>
  table(
    ['Option', 'Description'],
    options.map((option) => [
      code(option.flags),
      option.description === ''
        ? undocumented(`${nameOf(command)} ${option.long}`)
        : prose(command.createHelp().optionDescription(option).replace(') (env:', ', env:')),
    ]),
  )

/** Returns the text that follows the options in the help. Its indented lines become code blocks. */
function notesOf(command: Command): string {
  let text = ''
  command.configureOutput({ writeOut: (part) => (text += part), getOutHasColors: () => false }).outputHelp()
  const parts = text.slice(command.helpInformation().length).split(/((?:^ {2}.*\n+)+)/m)
  return blocks(
    ...parts.map((part, at) =>
      at % 2 === 0 ? prose(part.trim()) : codeBlock('text', part.replaceAll(/^ {2}/gm, '').trimEnd()),
    ),
  )
}
