// Checks that the table in docs/guides/command-line.md links every command to a section that documents all its flags.
import type { Command } from 'commander'
import { expect, test } from 'vitest'
import { buildProgram } from '../../src/cli/main.ts'
import { readPage, sectionOf } from '../support/docs/page.ts'

const OVERVIEW = 'docs/guides/command-line.md'
/** The flags of `serve` are settings, which test/server/config checks against docs/reference/settings.md. */
const ELSEWHERE = 'serve'

const shared = sectionOf(OVERVIEW, '#flags-of-all-commands-that-use-a-cluster')

const flagsOf = (command: Command): readonly string[] => [
  ...command.options.filter(({ hidden }) => !hidden).map(({ long }) => long!),
  ...command.commands.flatMap(flagsOf),
]

const visibleIn = (command: Command): readonly Command[] =>
  command
    .createHelp()
    .visibleCommands(command)
    .filter((found) => command.commands.includes(found))

const linksIn = (text: string): readonly string[] =>
  [...text.matchAll(/\]\(([\w-]*(?:\.md)?(?:#[\w-]+)?)\)/g)].map(([, link]) => link!)

test.each(visibleIn(buildProgram()).map((command) => [command.name(), command] as const))(
  'the manual documents %s with all its flags',
  (name, command) => {
    const link = new RegExp(String.raw`^\|.*\[\`${name}\`\]\(([^)]+)\)`, 'm').exec(readPage(OVERVIEW))?.[1]
    expect(link, `the table at the beginning of ${OVERVIEW} links ${name}`).toBeDefined()
    const section = sectionOf(OVERVIEW, link!)
    expect(section).toContain(`quorate ${name}`)
    if (name === ELSEWHERE) return
    const page = link!.startsWith('#') ? OVERVIEW : `docs/${link!.split('#')[0]}`
    const text = [section, shared, ...linksIn(section).map((other) => sectionOf(page, other))].join('\n')
    expect(flagsOf(command).filter((flag) => !text.includes(`\`${flag}`))).toEqual([])
    const inner = visibleIn(command).map((found) => `quorate ${name} ${found.name()}`)
    expect(inner.filter((span) => !section.includes(span))).toEqual([])
  },
)
