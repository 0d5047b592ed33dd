// Tests values that no shell has processed: quotes from env files, and an unexpanded ~.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, sep } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { buildProgram } from '../../../src/cli/main.ts'
import { loadConfig } from '../../../src/server/config/index.ts'
import { SETTING_NAMES, settingOf, variableOf } from '../../../src/server/config/settings.ts'
import { readSettings } from '../../../src/server/config/sources.ts'
import { embeddedConfig } from '../../../src/server/embed/embed-options.ts'

let home
beforeEach(() => {
  home = mkdtempSync(join(tmpdir(), 'quorate-home-'))
  for (const name of ['HOME', 'USERPROFILE']) vi.stubEnv(name, home)
})
afterEach(() => {
  vi.unstubAllEnvs()
  rmSync(home, { recursive: true })
})

const read = (flags, env) => readSettings({ flags, env })

const PATHS = SETTING_NAMES.filter((name) => settingOf(name).kind === 'path')

describe('a path', () => {
  it.each([
    ['~/x', (folder) => `${folder}/x`],
    [`~${sep}y`, (folder) => join(folder, 'y')],
    ['~', (folder) => folder],
    ['"/data/my x"', () => '/data/my x'],
    ["'~/x'\r", (folder) => `${folder}/x`],
    [' ./x ', () => './x'],
    ['a~/b"c', () => 'a~/b"c'],
    ['s3://bucket/~/x', () => 's3://bucket/~/x'],
  ])('written as %j is normalized, from every source and for every setting', (typed, expected) => {
    const file = join(home, 'quorate.json')
    writeFileSync(file, JSON.stringify(Object.fromEntries(PATHS.map((name) => [name, typed]))))
    const wanted = Object.fromEntries(PATHS.map((name) => [name, expected(home)]))
    const found = [
      read(Object.fromEntries(PATHS.map((name) => [name, typed])), {}),
      read({}, Object.fromEntries(PATHS.map((name) => [variableOf(name), typed]))),
      read({ config: '~/quorate.json' }, {}),
      read({}, { QUORATE_CONFIG: `"${file}"` }),
    ]
    for (const { values, problems, warnings } of found) {
      expect(values).toMatchObject(wanted)
      expect([...problems, ...warnings]).toEqual([])
    }
  })

  it('is used literally, with a warning, if an older release created it that way', () => {
    const made = `${home}/data `
    mkdirSync(made)
    const { values, warnings } = readSettings({ flags: { 'data-dir': made }, env: {} })
    expect(values['data-dir']).toBe(made)
    expect(warnings).toEqual([expect.stringMatching(/^--data-dir is taken literally, because .* exists\. Rename/)])
  })

  it('with other shell syntax is an error', () => {
    for (const typed of ['~anna/x', '$HOME/x', '${HOME}/x', '$(pwd)/x']) {
      const { problems } = readSettings({ flags: { 'data-dir': typed }, env: {} })
      expect(problems).toEqual([`--data-dir must be written in full (only a shell expands ~ and $), not "${typed}"`])
    }
  })

  it('may contain # after a space, except in a variable', () => {
    const [made, missing] = [join(home, 'project #1'), join(home, 'project #2')]
    mkdirSync(made)
    for (const dataDir of [made, missing]) {
      const { config, warnings } = embeddedConfig({ dataDir, settings: { 'audit-file': `${dataDir}.log` } })
      expect([config.dataDir, config.auditFile, warnings]).toEqual([dataDir, `${dataDir}.log`, []])
    }
    expect(read({}, { QUORATE_DATA_DIR: made }).warnings).toEqual([expect.stringContaining('is taken literally')])
    expect(read({}, { QUORATE_DATA_DIR: missing }).problems).toEqual([expect.stringContaining('with a comment')])
  })

  it('is normalized in every CLI option that names a file or directory', () => {
    const options = (command) => [...command.options, ...command.commands.flatMap(options)]
    const found = options(buildProgram()).filter(
      ({ flags }) => /<(FILE|FOLDER|DIR|PATH|PLACE)>/.test(flags) && !flags.startsWith('--keep-object'),
    )
    expect(found.length).toBeGreaterThan(20)
    for (const { flags, parseArg } of found) expect([flags, parseArg?.('"~/x"')].flat()).toEqual([flags, `${home}/x`])
  })
})

it('surrounding quotes are removed from all other settings except the cluster token', () => {
  const { config, warnings } = loadConfig({
    flags: {},
    env: {
      QUORATE_NAME: '"n1"',
      QUORATE_DATA_DIR: '"data"',
      QUORATE_INITIAL_CLUSTER: "'n1=127.0.0.1:7701'",
      QUORATE_CACHE_SIZE: '"64MiB"',
      QUORATE_CLUSTER_TOKEN: '"t"',
    },
  })
  expect(config).toMatchObject({ name: 'n1', dataDir: 'data', cacheBytes: 64 * 1024 ** 2, clusterToken: '"t"' })
  expect(warnings).toEqual([expect.stringMatching(/^QUORATE_CLUSTER_TOKEN has surrounding whitespace or quotes/)])
})
