// Lists the commands of the CLI, for tests that are generated from them.
import type { Command } from 'commander'
import { buildProgram } from '../../src/cli/main.ts'

const leavesOf = (command: Command, words: string[]): { words: string[]; command: Command }[] =>
  command.commands.length === 0
    ? [{ words, command }]
    : command.commands.flatMap((each) => leavesOf(each, [...words, each.name()]))

export const COMMANDS = leavesOf(buildProgram(), [])
