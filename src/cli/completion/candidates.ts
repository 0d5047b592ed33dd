// Computes the completions for a partial command line: subcommands, flags and enumerated values.
import type { Command, Option } from 'commander'

export interface Candidate {
  readonly word: string
  /** A single line; may be empty. */
  readonly description: string
}

/**
 * `words` are the words as typed, including quotes, without the program name. The last one is being completed and may
 * be empty.
 */
export function candidates(program: Command, words: readonly string[]): readonly Candidate[] {
  const line = rejoinWords(words)
  const word = (line.pop() ?? '').trim()
  const { command, operands, option } = contextOf(program, line)
  const all = option === undefined ? candidatesAfter(command, word, operands) : valuesOf(option)
  return all.filter((candidate) => candidate.word.startsWith(word))
}

/** Undoes bash's word splitting at `=` and `:`, which also turns the separator into a word of its own. */
function rejoinWords(words: readonly string[]): string[] {
  const merged: string[] = []
  for (const word of words) {
    const last = merged.at(-1)
    const isSplit = last !== undefined && (/^[=:]+$/.test(word) || (/[=:]$/.test(last) && !word.startsWith('-')))
    if (isSplit) merged[merged.length - 1] = last + word
    else merged.push(word)
  }
  return merged
}

interface CursorContext {
  /** The current subcommand. It is undefined after `--`, where the arguments belong to another program. */
  readonly command: Command | undefined
  /** The number of positional arguments so far. */
  readonly operands: number
  /** The option whose value comes next. */
  readonly option: Option | undefined
}

function contextOf(program: Command, words: readonly string[]): CursorContext {
  let command = program
  let operands = 0
  let option: Option | undefined
  for (const word of words) {
    if (option !== undefined) {
      option = undefined
      continue
    }
    if (word === '--') return { command: undefined, operands, option }
    if (word.startsWith('-')) {
      option = command.options.find((each) => each.required && (each.long === word || each.short === word))
      continue
    }
    const next = command.commands.find((each) => each.name() === word)
    if (next !== undefined) command = next
    else if (word !== 'help') operands++
  }
  return { command, operands, option }
}

function candidatesAfter(command: Command | undefined, word: string, operands: number): readonly Candidate[] {
  if (command === undefined) return []
  const help = command.createHelp()
  if (word.startsWith('-')) {
    const options = help.visibleOptions(command)
    const named = options.find(({ long }) => word.startsWith(`${long}=`))
    if (named !== undefined) return valuesOf(named, `${named.long}=`)
    return options.map(({ long, short, description }) => ({ word: long ?? short ?? '', description }))
  }
  const choices = command.registeredArguments[operands]?.argChoices ?? []
  const commands = operands > 0 ? [] : help.visibleCommands(command)
  return [
    ...choices.map((choice) => ({ word: choice, description: '' })),
    ...commands.map((each) => ({ word: each.name(), description: each.summary() || each.description() })),
  ]
}

const valuesOf = ({ argChoices = [] }: Option, before = ''): readonly Candidate[] =>
  argChoices.map((choice) => ({ word: `${before}${choice}`, description: '' }))
