// Tests that no part of a command line is silently dropped. The commands are parsed, but do not run.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { CommanderError } from 'commander'
import { afterAll, afterEach, describe, expect, it, vi } from 'vitest'
import { buildProgram } from '../../src/cli/main.ts'
import { checkDroppedArguments } from '../../src/cli/shared/dropped-arguments.ts'
import { ignoredArgument } from '../../src/cli/shared/ignored-arguments.ts'
import { NEVER_FATAL } from '../../src/server/config/settings.ts'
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
      const ignored = command.name() === 'serve' ? ignoredArgument(command, command.opts()) : undefined
      if (ignored !== undefined) command.error(`error: ${ignored}`)
      result.options = command.opts()
    })
  }
  checkHelpFlags(program, argv)
  checkDroppedArguments(program, argv)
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
  'AES256',
  'aws:kms',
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

/** The flags that select data or access. */
const SELECTING = new RegExp(
  [
    'file|secret|token|prefix|listen|^tls|^etcd-|^peer|^backup-(to|region|endpoint|sse)$|^(if-)?revision$',
    '^(config|name|data-dir|endpoints|store|ca|cert|key|cluster|allowed-origins|trusted-proxies|from-etcd)$',
    '^(from|to|at|since|until|lease|fence|output|prune|remove|host|by|on|dead|min|max)$',
  ].join('|'),
)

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

  it('keeps both values of a repeated flag, uses the last, or rejects it if it selects data or access', async () => {
    for (const option of valued) {
      const [first, second] = valuesOf(option)
      const twice = (last) => parse([...callWithout(option), option.long, first, `${option.long}=${last}`])
      const result = await twice(second)
      const collected = option.parseArg?.(second, option.parseArg(first))
      const isCollected = option.variadic || (Array.isArray(collected) && collected.length === 2)
      const isStrict = SELECTING.test(option.name()) && !(words[0] === 'serve' && NEVER_FATAL.has(option.name()))
      const rejection = {
        options: undefined,
        stderr: expect.stringContaining(`${option.long} was given more than once`),
      }
      if (isCollected) expect(result.stderr).not.toContain('more than once')
      else if (isStrict) expect(result, option.long).toEqual(rejection)
      else {
        const { stderr, options } = await parse([...callWithout(option), option.long, second])
        const name = option.attributeName()
        expect([result.stderr, result.options?.[name]], option.long).toEqual([stderr, options?.[name]])
      }
      expect((await twice(first)).stderr).not.toContain('more than once')
    }
  })
})

it.each([
  ['revert a/ --to r1 -ym --dry-run', 'followed by the flag --dry-run'],
  ['revert a/ --to r1 --note -y', 'followed by the flag -y'],
  ['lock a --owner -- true', 'followed by the flag --,'],
  ['import a --note --dryrun', 'followed by the flag --dryrun'],
  ['auth token shop --ttl 6M', 'M could mean months'],
  ['lease grant 6M', 'M could mean months'],
  ['revert a/ --to 6M', "argument '6M' is invalid"],
  ['del --all --prefix a', 'cannot be used with'],
  ['auth role web --read-all --remove', 'those to keep'],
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
])('rejects the last word, which has no effect: %s', async (line) => {
  const [flag] = line.split(' ').at(-1).split('=')
  const { options, stderr } = await parse(line)
  expect(options).toBeUndefined()
  expect(stderr).toMatch(new RegExp(`^error: (${flag} has no effect|(?=.*'${flag}[' ]).*cannot be used with)`))
})

it.each([
  ['QUORATE_ENDPOINT', 'QUORATE_ENDPOINTS', '--endpoints=a:1'],
  ['QUORATE_URL', 'QUORATE_ENDPOINTS', '--endpoints=a:1'],
  ['QUORATE_STORES', 'QUORATE_STORE', '--store=orders'],
  ['QUORATE_TOKEN_PATH', 'QUORATE_TOKEN_FILE', '--token-file=a'],
  ['QUORATE_CA', 'QUORATE_CA_FILE', '--ca=ca.pem'],
])('rejects %s instead of %s, unless the command has %s', async (variable, meant, flag) => {
  vi.stubEnv(variable, 'value')
  const stderr = expect.stringContaining(`${variable} is set, but has no effect; set ${meant}, or pass`)
  expect(await parse('del a')).toEqual({ options: undefined, stderr })
  vi.stubEnv(meant, '')
  expect(await parse('del a')).toEqual({ options: undefined, stderr })
  expect((await parse(`del a ${flag}`)).stderr).toBe('')
  vi.stubEnv(variable, '')
  expect((await parse('del a')).stderr).toBe('')
})

it.each([
  ...['KEY_PREFIX', 'TIMEOUT_MS', 'TIMEOUTS', 'STORE_ID', 'STORAGE', 'TOKEN_ID'].map((name) => [`${name}=a`, 'get a']),
  ...['NODE', 'DATADIR', 'LOGLEVEL', 'ENDPOINT'].map((name) => [`${name}=a`, 'dev']),
  ['TOKEN_PATH=a TOKEN=secret', 'get a'],
  ['URL=a', 'auth rescue --peer a:1 --peer-secret-file a'],
  ['STORES=a STORE=', 'store list'],
  ['STORES=a', 'backup list a'],
])('QUORATE_%s does not stop %s, which has no use for it', async (variables, line) => {
  for (const variable of variables.split(' ')) vi.stubEnv(...`QUORATE_${variable}`.split('='))
  expect(await parse(line)).toEqual({ stderr: '', options: expect.anything() })
})

it.each(['backup list a', 'backup verify a', 'recover a', 'restore a --data-dir b --name n1 --copy'])(
  'rejects %s if QUORATE_STORE names a store that it would not use',
  async (line) => {
    vi.stubEnv('QUORATE_STORE', 'orders')
    const stderr = expect.stringContaining('QUORATE_STORE is set, but this command does not read it')
    expect(await parse(line)).toEqual({ options: undefined, stderr })
    for (const other of [`${line} --store orders`, 'backup verify a --all-stores', 'store list', 'get a', 'backup a'])
      expect((await parse(other)).stderr).toBe('')
    for (const name of ['', 'main']) {
      vi.stubEnv('QUORATE_STORE', name)
      expect((await parse(line)).stderr).toBe('')
    }
  },
)

it('accepts correct use, defaults or variables', async () => {
  vi.stubEnv('QUORATE_STORE', 'main').stubEnv('QUORATE_CA_FILE', 'ca.pem').stubEnv('ETCDCTL_USER', 'root')
  vi.stubEnv('QUORATE_CI', 'true').stubEnv('QUORATE_KEY', 'config/a')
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
