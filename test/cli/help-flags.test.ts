// Tests that no command exits with 0 because it has taken an argument for a request for the help or the version.
import { expect, it } from 'vitest'
import { buildProgram } from '../../src/cli/main.ts'
import { checkHelpFlags } from '../../src/cli/shared/help-flags.ts'

const treeOf = (command, path = []) => [
  { command, path },
  ...command.commands.flatMap((each) => treeOf(each, [...path, each.name()])),
]

/** Returns the exit code and the text of the parser, or what the command's action receives. */
function parse(line) {
  const program = buildProgram()
  const result = { text: '' }
  const print = (text) => (result.text += text)
  for (const { command } of treeOf(program)) {
    command.configureOutput({ writeOut: print, writeErr: print })
    if (command.commands.length === 0)
      command.action(() => Object.assign(result, command.opts(), { args: command.args }))
  }
  try {
    checkHelpFlags(program, line.split(' '))
    program.parse(line.split(' '), { from: 'user' })
    return result
  } catch (error) {
    return { ...result, hasFailed: error.exitCode !== 0 }
  }
}

const rejected = { hasFailed: true, text: expect.stringContaining('put -- before') }
const [, ...COMMANDS] = treeOf(buildProgram()).map(({ path }) => path.join(' '))

it.each(COMMANDS)('%s prints the help or the version only on request', (name) => {
  for (const flag of ['-h', '--help', '-V', '--version']) expect(parse(`${name} ${flag}`).hasFailed).toBe(false)
  for (const rest of ['-h db', 'a -h db', 'a --version 3', 'a -V', '-Verbose'])
    expect(parse(`${name} ${rest}`)).toEqual(rejected)
})

it.each(['lock', 'elect'])('%s rejects these flags after a command without --, but accepts its options', (name) => {
  for (const rest of ['-h db -U app', '-U app -h', '--help', '--version', '-h -- db'])
    expect(parse(`${name} nightly pg_dump ${rest}`)).toEqual(rejected)
  expect(parse(`${name} nightly --ttl 5s -h`)).toEqual({
    hasFailed: false,
    text: expect.stringContaining('[-- COMMAND...]'),
  })
  expect(parse(`${name} nightly pg_dump --ttl 5s`)).toMatchObject({ args: ['nightly', 'pg_dump'], ttl: 5_000 })
  expect(parse(`${name} nightly -- pg_dump -h -V --`).args).toEqual(['nightly', 'pg_dump', '-h', '-V', '--'])
})

it('a value is never taken for one of these flags', () => {
  expect(parse('put a -h')).toEqual(rejected)
  expect(parse('put a -- -h').args).toEqual(['a', '-h'])
  for (const note of ['-h', '-V', '--version']) expect(parse(`put a b -m ${note}`)).toMatchObject({ note })
  expect(parse('put a b --help').hasFailed).toBe(false)
})
