// Type tests for the client. The type checker verifies this file; it does nothing at run time.
/* oxlint-disable promise/valid-params -- the builder of transactions says `then` */
// The build compiles the package without these types.
/// <reference lib="esnext.temporal" />
import { expectTypeOf, test } from 'vitest'
import {
  op,
  type AddResult,
  type Change,
  type Client,
  type ClientError,
  type DeleteResult,
  type Entry,
  type GetResult,
  type Moment,
  type PutResult,
  type StandardSchema,
  type TxnStep,
} from '../../src/client/index.ts'

test('calls have the expected result types', () => {
  expectTypeOf<Client['get']>().returns.resolves.toEqualTypeOf<GetResult | undefined>()
  expectTypeOf<Client['put']>().returns.resolves.toEqualTypeOf<PutResult>()
  expectTypeOf<Client['delete']>().returns.resolves.toEqualTypeOf<DeleteResult>()
  expectTypeOf<Client['put']>().parameter(0).toEqualTypeOf<string | Uint8Array>()
  expectTypeOf<GetResult>().toExtend<Entry>()
  expectTypeOf<ReturnType<Entry['json']>>().toBeUnknown()
  type Numeric = StandardSchema & { '~standard': { types?: { output: number } } }
  expectTypeOf((entry: Entry, schema: Numeric) => entry.json({ schema })).returns.toBeNumber()
  expectTypeOf<ClientError['outcome']>().toEqualTypeOf<'not-applied' | 'unknown'>()
  // putJson takes no content type, and delete takes no ifAbsent.
  expectTypeOf<Parameters<Client['putJson']>[2]>().not.toHaveProperty('contentType')
  expectTypeOf<Parameters<Client['delete']>[1]>().not.toHaveProperty('ifAbsent')
})

const commit = (client: Client) =>
  client
    .txn()
    .then(op.put('a', '1'), op.add('n', 2), op.get('a'), op.delete('gone'), op.count({ prefix: 'a' }))
    .else(op.get('a'))
    .commit()

test('history calls are typed', () => {
  expectTypeOf<ReturnType<Client['history']>>().toExtend<AsyncIterable<Change>>()
  expectTypeOf<Change['modifiedAt']>().toEqualTypeOf<Date | undefined>()
  expectTypeOf<Date | Temporal.Instant | Temporal.ZonedDateTime | number | string>().toExtend<Moment>()
  expectTypeOf<Temporal.PlainDateTime>().not.toExtend<Moment>()
  expectTypeOf<Client['revert']>().parameter(1).toHaveProperty('to')
})

test('a transaction returns a tuple of its results', () => {
  type Answer = Awaited<ReturnType<typeof commit>>
  expectTypeOf<Extract<Answer, { succeeded: true }>['results']>().toEqualTypeOf<
    [PutResult, AddResult, Entry | undefined, DeleteResult, number]
  >()
  expectTypeOf<Extract<Answer, { succeeded: false }>['results']>().toEqualTypeOf<[Entry | undefined]>()
})

/** Has the same type structure as a Zod or Valibot schema. */
interface Schema<Input, Output> extends StandardSchema {
  readonly '~standard': StandardSchema['~standard'] & {
    readonly version: 1
    readonly vendor: string
    readonly types?: { readonly input: Input; readonly output: Output } | undefined
  }
}
declare const days: Schema<string | undefined, Date>
declare const theme: 'light' | 'dark'
interface Limits {
  burst: number
}
declare const limits: Limits

const open = (client: Client) =>
  client.settings('app/', {
    timeout: 30,
    theme,
    paused: false,
    hosts: ['a'],
    days,
    limits,
  })

test('settings have the types of their defaults and schemas', () => {
  type Opened = Awaited<ReturnType<typeof open>>
  expectTypeOf<Opened['values']>().toEqualTypeOf<{
    readonly timeout: number
    /** The type is widened, because anyone can write a third value. */
    readonly theme: string
    readonly paused: boolean
    readonly hosts: readonly string[]
    readonly days: Date
    readonly limits: { readonly burst: number }
  }>()
  expectTypeOf<Parameters<Opened['set']>[0]>().toEqualTypeOf<{
    readonly timeout?: number
    readonly theme?: string
    readonly paused?: boolean
    readonly hosts?: readonly string[]
    readonly days?: string | undefined
    readonly limits?: { readonly burst?: number }
  }>()
  expectTypeOf<Parameters<Opened['onChange']>[0]>().parameter(1).toEqualTypeOf<Opened['values']>()
})

const readJson = async (client: Client) => ({
  plain: await client.getJson('a'),
  asserted: await client.getJson<Limits>('a', { consistency: 'stale' }),
  validated: await client.getJson('a', { schema: days }),
  inTransaction: await client.transaction((tx) => tx.getJson('a', { schema: days })),
  steps: [op.getJson('a'), op.getJson<Limits>('a'), op.getJson('a', { schema: days })] as const,
  locked: await client.withLock('a', async ({ token }) => token),
})

test('getJson and withLock infer their results', () => {
  expectTypeOf<Awaited<ReturnType<typeof readJson>>>().toEqualTypeOf<{
    plain: unknown
    asserted: Limits | undefined
    validated: Date | undefined
    inTransaction: Date | undefined
    steps: readonly [TxnStep<unknown>, TxnStep<Limits | undefined>, TxnStep<Date | undefined>]
    locked: number
  }>()
})
