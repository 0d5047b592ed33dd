// Checks the tables that need a row for every operation, route, command, client member, option or error code. Slower
// tests run the rows. This file only compares names, so that `npm test` reports a missing row.
import { readFileSync } from 'node:fs'
import { globSync } from 'tinyglobby'
import { describe, expect, it } from 'vitest'
import { SECRET_OPTIONS } from '../system/secrets/secret-inputs.ts'
import { CLUSTER_VERSION_MAX } from '../../src/api/cluster-version.ts'
import { ERRORS } from '../../src/api/errors.ts'
import { KEY_OPERATIONS } from '../../src/api/operations/key-operations.ts'
import { OPERATIONS } from '../../src/api/operations/table.ts'
import { buildProgram } from '../../src/cli/main.ts'
import { SECRET_INPUTS } from '../../src/cli/shared/usage-errors.ts'
import { leaderOf } from '../../src/client/coordination/lock.ts'
import * as client from '../../src/client/index.ts'
import { ALLOWED } from '../../src/client/options/option-checks.ts'
import { KV_LIMITS } from '../../src/kv/limits.ts'
import { Prng } from '../../src/lib/prng.ts'
import { SETTING_NAMES, settingOf } from '../../src/server/config/settings.ts'
import { METHODS } from '../../src/server/etcd/methods.ts'
import { endpointOf, ENDPOINTS } from '../../src/server/http/routes.ts'
import { callsWith, EXEMPT_COMMANDS, NEED_A_NODE } from '../cli/exit-code-cases.ts'
import { EXEMPT_METHODS, SUBJECTS, VALID } from '../client/argument-cases.ts'
import { INSTANCES } from '../client/copy-cases.ts'
import { CASES as MEMORY_CASES } from '../storage/state-db/apply-memory-cases.ts'
import { ETCD_LOADS, OPERATION_LOADS, ROUTE_LOADS } from '../system/cluster/memory/loads.ts'
import { ARGUMENTS, OPTIONS } from '../system/secrets/command-cases.ts'
import { SUSPICIOUS_NAME } from '../system/secrets/samples.ts'
import { CommandMix } from '../system/simulation/command-mix.ts'
import { CASES as PARITY_CASES } from '../testing/parity-cases.ts'

const { entries, keys } = Object
const read = (path) => readFileSync(path, 'utf8')
const without = (names: string[], others: string[]) => [...new Set(names)].filter((name) => !others.includes(name))

function expectRows(names, rows, table, content) {
  expect(names).not.toEqual([])
  const missing = without(names, rows)
  expect.soft(missing, `Add ${missing.join(', ')} to ${table}, with ${content}`).toEqual([])
}

function expectExactRows(names, rows, table, content) {
  expectRows(names, rows, table, content)
  const obsolete = without(rows, names)
  expect.soft(obsolete, `Remove ${obsolete.join(', ')} from ${table}`).toEqual([])
}

it('every operation has a case for the memory of apply', () => {
  const table = 'CASES in test/storage/state-db/apply-memory-cases.ts'
  expectExactRows(keys(OPERATIONS), keys(MEMORY_CASES), table, 'the entries that touch the most data, or SMALL')
})

it.each([
  ['operation', 'OPERATION_LOADS', OPERATION_LOADS, keys(OPERATIONS)],
  ['route', 'ROUTE_LOADS', ROUTE_LOADS, ENDPOINTS.map(({ method, path }) => `${method} ${path}`)],
  ['etcd method', 'ETCD_LOADS', ETCD_LOADS, [...METHODS.keys()]],
])('every %s has a memory load', (_kind, name, loads, names) => {
  const table = `${name} in test/system/cluster/memory/loads.ts`
  expectExactRows(names, keys(loads), table, 'the smallest request that touches the most data')
})

describe('every key operation', () => {
  /** The excluded operations are used only by the etcd API. */
  const names = without(keys(KEY_OPERATIONS), ['find', 'revise'])

  it('is sent by the simulation', () => {
    const mix = new CommandMix(new Prng(1), {
      keys: 4,
      value: () => Buffer.from('v'),
      revision: () => 9,
      version: () => CLUSTER_VERSION_MAX,
    })
    const sent = Array.from({ length: 2_000 }, () => mix.next().command)
      .flatMap((command) => (command.op === 'txn' ? [command].concat(command.success, command.failure) : [command]))
      .map(({ op }) => op)
    expectRows(keys(KEY_OPERATIONS), sent, 'test/system/simulation/command-mix.ts', 'its frequency and a command')
  })

  it('has a client method and a transaction step', () => {
    const methods = names.map((name) => name.replaceAll(/-(\w)/g, (_, letter) => letter.toUpperCase()))
    expectRows(methods, membersOf(client.Client.prototype), 'Client in src/client/client.ts', 'a call of writes.step')
    expectRows(methods, ['txn', ...keys(client.op)], 'op in src/client/transactions/txn-steps.ts', 'its step')
  })

  it('has a command', () => {
    const needed = names.map((name) => (name.startsWith('delete') ? 'del' : name))
    expectRows(needed, commandsOf(buildProgram()), 'src/cli/data/key-commands.ts', 'its arguments and help')
  })

  it('has an HTTP method, a route or a POST parameter', () => {
    const routes = { 'delete-range': endpointOf('DELETE', '/v1/kv') }
    const exposed = names.filter(
      (name) =>
        routes[name] ??
        endpointOf(name.toUpperCase(), '/v1/kv/a') ??
        endpointOf('POST', `/v1/${name}`) ??
        endpointOf('POST', `/v1/kv/a?${name}`).parameters[name],
    )
    expectRows(names, exposed, 'src/server/http/keys/keys.ts', 'its endpoint')
  })
})

function commandsOf({ commands }, path = []) {
  return commands.length === 0 ? [path.join(' ')] : commands.flatMap((each) => commandsOf(each, [...path, each.name()]))
}

it('every command has a case for its exit code', () => {
  const names = commandsOf(buildProgram())
  const lines = [...callsWith(String).map(([words]) => words), ...NEED_A_NODE].map((words) => `${words.join(' ')} `)
  const called = names.filter((name) => lines.some((line) => line.startsWith(`${name} `)))
  const table = 'the calls in test/cli/exit-code-cases.ts'
  expectExactRows(names, [...called, ...EXEMPT_COMMANDS], table, 'its arguments and the expected exit code')
})

/** Includes well-known symbols, as in `Symbol.iterator`. */
function membersOf(owner) {
  const symbols = Object.getOwnPropertyNames(Symbol).filter(
    (name) => typeof Symbol[name] === 'symbol' && Object.hasOwn(owner, Symbol[name]),
  )
  return [...without(Object.getOwnPropertyNames(owner), ['constructor']), ...symbols.map((name) => `Symbol.${name}`)]
}

/** The prototypes of the public classes, by name. Most are exported only as types, so they are found in the sources. */
async function publicPrototypes() {
  const names = new Set([...read('src/client/index.ts').match(/\w+/g), ...keys(PARITY_CASES)])
  const prototypes = {
    ElectionLeader: Object.getPrototypeOf(leaderOf({ token: 1, owner: '', lease: '0000000000000001', value: '' })),
  }
  for (const path of globSync('src/client/**/*.ts', { absolute: true }))
    for (const [, name] of read(path).matchAll(/^export class (\w+)/gm))
      if (names.has(name)) prototypes[name] = (await import(path))[name].prototype
  return prototypes
}

const qualified = (names, members) => names.flatMap((name) => members(name).map((member) => `${name}.${member}`))

describe('in the client', async () => {
  const owners = { ...(await publicPrototypes()), op: client.op }

  it('every member has a case that compares the test kit with a real node', () => {
    expectExactRows(
      // Only transports receive a Cancellation.
      qualified(without(keys(owners), ['Cancellation']), (name) => membersOf(owners[name])),
      qualified(keys(PARITY_CASES), (name) => keys(PARITY_CASES[name])),
      'CASES in test/testing/parity-cases.ts',
      'a function that calls it',
    )
  })

  it('every method has a case for wrong arguments', () => {
    const irregular = {
      auth: owners.ClientAuth,
      stores: owners.ClientStores,
      op: client.op,
      comparison: client.when('k'),
    }
    const methodsOf = (subject) => {
      const owner = irregular[subject] ?? owners[subject[0].toUpperCase() + subject.slice(1)]
      return membersOf(owner).filter(
        (name) => typeof Object.getOwnPropertyDescriptor(owner, name)?.value === 'function',
      )
    }
    const subjects = without(keys(SUBJECTS), ['functions'])
    expectExactRows(
      qualified(subjects, methodsOf).filter((name) => !EXEMPT_METHODS.test(name)),
      qualified(subjects, (subject) => keys(SUBJECTS[subject][1])),
      'SUBJECTS in test/client/argument-cases.ts',
      'a valid value for each argument',
    )
  })

  it('every option has a case for wrong values', () => {
    const names = Object.values(ALLOWED).flatMap((allowed) => Array.from(allowed))
    expectRows(names, keys(VALID), 'VALID in test/client/argument-cases.ts', 'the kinds of WRONG that it accepts')
  })

  it('every exported class has a case for instanceof', () => {
    const names = keys(client).filter((name) => /^[A-Z]/.test(name))
    expectExactRows(names, keys(INSTANCES), 'INSTANCES in test/client/copy-cases.ts', 'a function that returns one')
  })
})

it('every option, flag and setting whose name suggests a secret is marked', () => {
  const flags = OPTIONS.filter(({ option }) => option.required).map(({ option }) => option.long)
  for (const [names, marked, table] of [
    [[...ALLOWED.client], keys(SECRET_OPTIONS), 'SECRET_OPTIONS in test/system/secrets/secret-inputs.ts'],
    [flags, keys(SECRET_INPUTS), 'SECRET_INPUTS in src/cli/shared/usage-errors.ts'],
    [
      SETTING_NAMES,
      SETTING_NAMES.filter((name) => settingOf(name).secret),
      'the settings marked `secret` in src/server/config/settings.ts',
    ],
  ]) {
    const suspicious = names.filter((name) => SUSPICIOUS_NAME.test(name))
    expectRows(suspicious, marked, table, 'its kind of secret')
  }
})

it('every flag that carries a secret has a case', () => {
  const flags = keys(SECRET_INPUTS).filter((name) => name.startsWith('--'))
  const tested = OPTIONS.filter(({ command }) => command in ARGUMENTS).map(({ option }) => option.long)
  expectRows(flags, tested, 'test/system/secrets/command-cases.ts', 'a row in ARGUMENTS for a command that has it')
})

it('the alert for nearly reached limits divides by each of them', () => {
  const [, divisor] = /alert: QuorateLimitNear.*? \/ (\d+) >=/s.exec(read('scripts/observability/alerts.yaml'))
  for (const name of ['leasesMax', 'sessionsMaxV8', 'idempotencyKeysMax'])
    expect(Number(divisor), `update QuorateLimitNear for ${name}`).toBe(KV_LIMITS[name])
})

it('the alert for failed writes covers all server failure codes', () => {
  const path = 'scripts/observability/alerts.yaml'
  const [, codes] = /code=~"([A-Z_|]+)"/.exec(read(path))
  const failures = entries(ERRORS).flatMap(([code, { status }]) => (status >= 500 ? [code] : []))
  // Clients fail over from a node that is shutting down, and only stale reads can be too stale.
  expectExactRows(
    without(failures, ['SHUTTING_DOWN', 'TOO_STALE']),
    codes.split('|'),
    path,
    'the other codes of failed writes',
  )
})
