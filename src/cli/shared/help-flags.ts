// Rejects a flag for the help or the version that was probably meant as something else, as in `lock NAME pg_dump -h db`
// or `del KEY --version 3`. commander would print the text and exit with 0, although the command has done nothing.
import type { Command } from 'commander'

/** Call it before `program` parses `argv`. */
export function checkHelpFlags(program: Command, argv: readonly string[]): void {
  let command = program
  let operands = 0
  const flags: { readonly flag: string; readonly position: number }[] = []
  const words = argv.values()
  for (const word of words) {
    const subcommand: Command | undefined = command.commands.find((each) => each.name() === word)
    const options = [...command.options, ...command.createHelp().visibleOptions(command)]
    if (word === '--') operands += [...words].length
    else if (/^(?:-h$|--help$|-V|--version$)/.test(word)) flags.push({ flag: word, position: operands })
    else if (options.some(({ required, short, long }) => required && (word === short || word === long))) words.next()
    else if (operands === 0 && subcommand !== undefined) command = subcommand
    else if (!/^-./.test(word)) operands++
  }
  // Otherwise the program would take the value of an option, as in `--note -V`, for its own flag.
  program.enablePositionalOptions(flags.length === 0)
  const names = command.registeredArguments.map((argument) => argument.name())
  const hasCommand = names.slice(0, operands).includes('COMMAND')
  for (const { flag, position } of flags) {
    const isAmbiguous =
      flag === '-h'
        ? operands > position || names[position] === 'VALUE'
        : flag !== '--help' && (operands > 0 || /^-V./.test(flag))
    if (!hasCommand && !isAmbiguous) continue
    const remedy = hasCommand ? 'put -- before the command to run' : 'if it is an argument, put -- before it'
    command.error(`error: ${flag.replace(/^-V.+/s, '-V')} is not allowed here, so nothing was done; ${remedy}`)
  }
}
