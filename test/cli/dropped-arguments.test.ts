// Tests that no part of a command line is silently dropped. The commands are parsed, but do not run.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { CommanderError } from 'commander'
import { afterAll, afterEach, describe, expect, it, vi } from 'vitest'
import { buildProgram } from '../../src/cli/main.ts'
import { argumentWarnings, checkDroppedArguments } from '../../src/cli/shared/dropped-arguments.ts'
import { checkHelpFlags } from '../../src/cli/shared/help-flags.ts'
import { COMMANDS } from './command-table.ts'
import { callsWith } from './exit-code-cases.ts'

const dataDir = mkdtempSync(join(tmpdir(), 'quorate-dropped-'))
writeFileSync(join(dataDir, 'identity'), '')
afterAll(() => rmSync(dataDir, { recursive: true }))
afterEach(() => vi.unstubAllEnvs())

const treeOf = (command) => [command, ...command.commands.flatMap(treeOf)]

/** `options` is set only if the command would have run. */
async function parse(line) {
  const argv = typeof line === 'string' ? line.split(' ').map((word) => (word === 'DATA' ? dataDir : word)) : line
  const result = { stderr: '', options: undefined }
  const write = (text, done) => {
    result.stderr += text
    done?.()
  }
  const io = { stderr: { write, on() {}, off() {} } }
  const program = buildProgram(io)
  for (const command of treeOf(program)) {
    command.configureOutput({ writeErr: write })
    if (command.commands.length > 0) continue
    command.action(() => {
      result.options = command.opts()
      if (command.name() === 'serve') for (const text of argumentWarnings(command)) write(`warning: ${text}\n`)
    })
  }
  checkHelpFlags(program, argv)
  checkDroppedArguments(program, argv, io)
  await program.parseAsync(argv, { from: 'user' }).catch((error) => {
    if (!(error instanceof CommanderError)) throw error
  })
  return result
}

const SAMPLES = [
  '1',
  '2',
  '1s',
  '2s',
  'aa',
  'bb',
  'http://a:1',
  'http://b:1',
  'a:1',
  'b:1',
  'utf-8',
  'latin1',
  '8000',
  '8100',
]

/** The samples that an option or an argument accepts. */
const valuesOf = (input) =>
  (input.argChoices ?? SAMPLES).filter((text) => {
    try {
      input.parseArg?.(text)
      return true
    } catch {
      return false
    }
  })

const WITH_VALUES = COMMANDS.filter(({ command }) => command.options.some(({ required }) => required))

describe.each(WITH_VALUES)('$words', ({ words, command }) => {
  const valued = command.options.filter(({ required, hidden }) => required && !hidden)
  const callWithout = (option) => [
    ...words,
    ...command.registeredArguments.filter(({ required }) => required).map((each) => valuesOf(each)[0]),
    ...valued.flatMap((each) => (each.mandatory && each !== option ? [each.long, valuesOf(each)[0]] : [])),
  ]

  it('takes none of its flags for a value', async () => {
    // Each flag occurs at least once on each side.
    for (const [at, { long, required }] of command.options.entries()) {
      const option = valued[at % valued.length]
      const { options, stderr } = await parse([...callWithout(option), option.long, required ? `${long}=secret` : long])
      expect(options).toBeUndefined()
      expect(stderr).toContain(`${option.long} needs a value, but is followed by the flag ${long},`)
      expect(stderr).not.toContain('=secret')
    }
  })

  it('keeps both values of a repeated flag, or warns once', async () => {
    for (const option of valued) {
      const [first, second] = valuesOf(option)
      const twice = (last) => parse([...callWithout(option), option.long, first, `${option.long}=${last}`])
      const { options, stderr } = await twice(second)
      expect(options, stderr).toBeDefined()
      const value = options[option.attributeName()]
      const keepsBoth = Array.isArray(value) && value.length === 2
      expect(stderr.split(`${option.long} was given more than once`), option.long).toHaveLength(keepsBoth ? 1 : 2)
      expect((await twice(first)).stderr).not.toContain('more than once')
    }
  })
})

it.each([
  ['revert a/ --to r1 -ym --dry-run', 'followed by the flag --dry-run'],
  ['del a -m --help', 'followed by the flag --help'],
  ['backup a --key-file --all-stores', 'followed by the flag --all-stores'],
  ['auth account shop writer --remove --store orders', 'quorate auth account shop ROLE... --store orders'],
  ...['read', 'write', 'lock', 'cluster'].map((flag) => [`auth role web --${flag} admin --remove`, 'those to keep']),
])('rejects %s', async (line, text) => {
  expect(await parse(line)).toEqual({ options: undefined, stderr: expect.stringContaining(text) })
})

const RESTORE = 'restore --data-dir new --name n1'

it.each([
  'get --prefix a --count --limit=1',
  'get --prefix a --count --meta',
  'get --from a --meta',
  'del a --batches',
  'export --key64',
  'import a --key64',
  'import a --replace',
  'import a --no-follow',
  'import --from-etcd http://a --etcd-ca=ca.pem',
  'elect a --observe --ttl=15s',
  'elect a --observe -- COMMAND',
  'auth init --token-file=a',
  'auth rescue --peer a:1 --peer-secret-file a --endpoints=a:1',
  'backup a --backup-region=a',
  'backup verify LICENSE --cluster=a',
  `${RESTORE} a --copy --dead=n1`,
  `${RESTORE} LICENSE --accept-loss`,
  `${RESTORE} s3://a --accept-distrusted`,
  `${RESTORE} DATA --key-file=a`,
  'serve --backup-keep=1d',
  'serve --backup-to a --backup-region=a',
])('warns once that the last word has no effect: %s', async (line) => {
  const [flag] = line.split(' ').at(-1).split('=')
  const { options, stderr } = await parse(line)
  expect(options).toBeDefined()
  expect(stderr).toMatch(new RegExp(`^warning: ${flag} has no effect .*\n$`))
})

it.each(['revert a/ --json --to r1 --note -y', 'lock a --json --owner -- true', 'import a --json --note --dryrun'])(
  'warns in JSON: %s',
  async (line) => {
    expect(JSON.parse((await parse(line)).stderr).warning).toContain('was taken as the value')
  },
)

it('warns that a TTL of 6M means minutes', async () => {
  expect((await parse('auth token shop --ttl 6M')).stderr).toContain('--ttl is 6M, which means minutes')
})

it('never warns about correct use, defaults or variables', async () => {
  vi.stubEnv('QUORATE_STORE', 'other').stubEnv('QUORATE_CA_FILE', 'ca.pem').stubEnv('ETCDCTL_USER', 'root')
  for (const line of [
    ...callsWith((name) => name).flatMap(([words, exitCode]) => (exitCode === 0 ? [words] : [])),
    'import a --note=--dry-run --store orders',
    'put a b --note --dry-run --ttl 1m --ttl 60s',
    'put -- --note --prev',
    'lock a --owner=--json -- run --owner --json --ttl 1 --ttl 2',
    'revert a/ --to 1h --dry-run --yes --note why',
    'elect a --observe',
    'get a --ca ca.pem --endpoints https://a',
    // Other members may advertise https:// URLs.
    'get a --ca ca.pem --cert a.pem --key a.key --endpoints http://a',
    'backup s3://a --backup-region a',
    'serve --backup-to s3://a --backup-region a --backup-keep 1d',
    `${RESTORE} DATA --dead n1 --accept-loss --accept-distrusted`,
    'auth role web --remove',
    'auth account shop --remove',
  ])
    expect(await parse(line), String(line)).toEqual({ stderr: '', options: expect.anything() })
})
