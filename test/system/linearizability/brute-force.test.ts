// Compares the checker with brute force on thousands of small generated histories with lost and corrupted responses.
import { describe, expect, test } from 'vitest'
import { Prng } from '../../../src/lib/prng.ts'
import { casesOf, SEED } from '../../support/seed.ts'
import { isLinearizableByBruteForce } from './brute-force.ts'
import { checkHistory } from './checker.ts'
import { generateHistory } from './generate.ts'
import type { Operation } from './history.ts'
import { quorateModel } from './models/quorate.ts'
import { revisionCreated, type QuorateInput, type QuorateOutput } from './models/quorate-types.ts'
import { registerModel, type RegisterInput, type RegisterOutput } from './models/register.ts'
import { stringStoreModel, type StringStoreInput } from './models/string-store.ts'
import { EMPTY_STORE, executeOnStore, QuorateStore, type StoreState } from './quorate-store.ts'

const HISTORIES = 1_000
const CASES = casesOf('small histories')

/** Runs both on every history, and asserts that the sample holds enough of each verdict to mean something. */
function compare<Input, Output>(
  label: string,
  generate: (prng: Prng) => readonly Operation<Input, Output>[],
  check: (history: readonly Operation<Input, Output>[]) => string,
  isTrue: (history: readonly Operation<Input, Output>[]) => boolean,
): void {
  const root = new Prng(`${CASES}/${label}`)
  let legal = 0
  for (let number = 0; number < HISTORIES; number++) {
    const history = generate(root.fork(String(number)))
    const expected = isTrue(history)
    legal += expected ? 1 : 0
    const hint = `SEED=${SEED}, history ${number}: ${JSON.stringify(history)}`
    expect(check(history), hint).toBe(expected ? 'linearizable' : 'not-linearizable')
  }
  expect(legal).toBeGreaterThan(HISTORIES / 5)
  expect(legal).toBeLessThan((HISTORIES * 4) / 5)
}

function registerHistory(prng: Prng): Operation<RegisterInput, RegisterOutput>[] {
  let value: number | null = null
  const execute = (input: RegisterInput): RegisterOutput => {
    if (input.op === 'read') return { kind: 'read', value }
    if (input.op === 'cas') {
      const isSet = value === input.from
      if (isSet) value = input.to
      return { kind: 'compared', isSet }
    }
    value = input.value
    return { kind: 'written' }
  }
  return generateHistory<RegisterInput, RegisterOutput>({
    prng,
    clients: 4,
    operations: 7,
    executor: { execute },
    input: (dice) =>
      dice.pick<RegisterInput>([
        { op: 'read' },
        { op: 'write', value: dice.below(3) },
        { op: 'cas', from: dice.below(3), to: dice.below(3) },
      ]),
    lostPercent: 15,
    corruptPercent: 20,
    corrupt: (output, dice) => {
      if (output.kind === 'read') return { kind: 'read', value: dice.below(3) }
      return output.kind === 'compared' ? { kind: 'compared', isSet: !output.isSet } : output
    },
  })
}

function storeHistory(prng: Prng): Operation<StringStoreInput, string | null>[] {
  const values = new Map<string, string>()
  const execute = (input: StringStoreInput): string | null => {
    const before = values.get(input.key) ?? ''
    if (input.op === 'get') return before
    values.set(input.key, input.op === 'put' ? input.value : before + input.value)
    return null
  }
  return generateHistory<StringStoreInput, string | null>({
    prng,
    clients: 4,
    operations: 7,
    executor: { execute },
    input: (dice) => {
      const key = dice.pick(['a', 'b'])
      const value = dice.pick(['x', 'y', 'z'])
      return dice.pick<StringStoreInput>([
        { op: 'get', key },
        { op: 'get', key },
        { op: 'put', key, value },
        { op: 'append', key, value },
      ])
    },
    lostPercent: 15,
    corruptPercent: 30,
    corrupt: (output, dice) => (output === null ? null : output.slice(dice.below(2)) + dice.pick(['x', 'y'])),
  })
}

const VALUES = ['v1', 'v2', 'v3', 'v4'] as const

function quorateHistory(prng: Prng, keys: readonly [string, ...string[]]): Operation<QuorateInput, QuorateOutput>[] {
  return generateHistory<QuorateInput, QuorateOutput>({
    prng,
    clients: 4,
    operations: 7,
    executor: new QuorateStore(),
    input: (dice) => quorateInput(dice, keys),
    lostPercent: 20,
    corruptPercent: 10,
    corrupt: corruptAnswer,
  })
}

function quorateInput(dice: Prng, keys: readonly [string, ...string[]]): QuorateInput {
  const key = dice.pick(keys)
  const condition = dice.pick([
    { kind: 'none' } as const,
    { kind: 'none' } as const,
    { kind: 'exists' } as const,
    { kind: 'revision', revision: dice.pick([0, 2, 3, 4]) } as const,
  ])
  if (dice.chance(1, 3)) return { op: 'get', key }
  if (dice.chance(1, 4)) return { op: 'delete', key, condition }
  return { op: 'put', key, value: dice.pick(VALUES), contentType: '', condition }
}

/** One field, a little off. */
function corruptAnswer(output: QuorateOutput, dice: Prng): QuorateOutput {
  const off = dice.pick([-1, 1])
  switch (output.kind) {
    case 'got': {
      const { entry } = output
      if (entry === undefined) return { ...output, revision: Math.max(1, (output.revision ?? 1) + off) }
      return dice.pick<QuorateOutput>([
        { ...output, entry: undefined },
        { ...output, revision: Math.max(1, (output.revision ?? 1) + off) },
        { ...output, entry: { ...entry, version: entry.version + off } },
        { ...output, entry: { ...entry, modRevision: entry.modRevision + off } },
        { ...output, entry: { ...entry, createRevision: entry.createRevision + off } },
        { ...output, entry: { ...entry, value: dice.pick(VALUES) } },
      ])
    }
    case 'put':
      return dice.chance(1, 2)
        ? { ...output, isCreated: !output.isCreated }
        : { ...output, revision: output.revision + off }
    case 'deleted':
      return dice.chance(1, 2) ? { ...output, count: 1 - output.count } : { ...output, revision: output.revision + off }
    case 'precondition-failed':
      return { ...output, currentRevision: Math.max(0, output.currentRevision + off) }
    default:
      return output
  }
}

/** The whole store under brute force; equal answers are equal texts. */
const exactly = (state: StoreState, input: QuorateInput, output: QuorateOutput | undefined): StoreState[] => {
  const next = executeOnStore(state, input)
  return output === undefined || JSON.stringify(next.output) === JSON.stringify(output) ? [next.state] : []
}

/** The same, where before each operation other clients may have written other keys. An answer tells how often. */
function amongOthers(state: StoreState, input: QuorateInput, output: QuorateOutput | undefined): StoreState[] {
  const after = (others: number): StoreState[] =>
    others < 0 ? [] : exactly({ ...state, revision: state.revision + others }, input, output)
  if (output?.revision === undefined) return [0, 1, 2, 3, 4, 5, 6, 7].flatMap(after)
  return after(output.revision - state.revision - (revisionCreated(output) === undefined ? 0 : 1))
}

const isExplainable = (history: readonly Operation<QuorateInput, QuorateOutput>[]): boolean =>
  isLinearizableByBruteForce(EMPTY_STORE, exactly, history)

describe('the checker and brute force agree', () => {
  test('on a register', () => {
    compare(
      'register',
      registerHistory,
      (history) => checkHistory(registerModel, history).verdict,
      (history) =>
        isLinearizableByBruteForce<number | null, RegisterInput, RegisterOutput>(
          null,
          (state, input, output) => {
            if (input.op === 'read') return output?.kind === 'read' && output.value !== state ? [] : [state]
            if (input.op === 'write') return [input.value]
            const isSet = state === input.from
            if (output?.kind === 'compared' && output.isSet !== isSet) return []
            return [isSet ? input.to : state]
          },
          history,
        ),
    )
  })

  test('on a string store', () => {
    compare(
      'strings',
      storeHistory,
      (history) => checkHistory(stringStoreModel, history).verdict,
      (history) =>
        isLinearizableByBruteForce<Readonly<Record<string, string>>, StringStoreInput, string | null>(
          {},
          (state, { op, key, ...rest }, output) => {
            const before = state[key] ?? ''
            if (op === 'get') return output !== undefined && output !== before ? [] : [state]
            const value = 'value' in rest ? rest.value : ''
            return [{ ...state, [key]: op === 'put' ? value : before + value }]
          },
          history,
        ),
    )
  })

  test('on one Quorate key, with concurrent writes to other keys', () => {
    const model = quorateModel({ isComplete: false })
    compare(
      'one key',
      (prng) => quorateHistory(prng, ['a']),
      (history) => checkHistory(model, history).verdict,
      (history) => isLinearizableByBruteForce(EMPTY_STORE, amongOthers, history),
    )
  })

  // The revisions couple the keys, and the checker does not search all keys together: of revisions that nobody was
  // answered it only counts whether enough writes could have made them. So it may miss a little, but what it refuses is
  // wrong.
  test('on all Quorate keys, apart from a few violations that the checker misses', () => {
    let missed = 0
    compare(
      'all keys',
      (prng) => quorateHistory(prng, ['a', 'b']),
      (history) => {
        const { verdict } = checkHistory(quorateModel(), history)
        if (verdict !== 'linearizable' || isExplainable(history)) return verdict
        missed += 1
        return 'not-linearizable'
      },
      isExplainable,
    )
    expect(missed).toBeLessThan(HISTORIES / 50)
  })
})
