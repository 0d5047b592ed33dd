// Calls every public method with each argument and each option replaced by a wrong value. The call must fail by itself
// with a ClientError, unless the value is valid there. Calls that are made at the same time must succeed.
import { setImmediate as nextTurn } from 'node:timers/promises'
import { inspect } from 'node:util'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { ClientError } from '../../src/client/index.ts'
import { testCluster } from '../../src/testing/index.ts'
import { SUBJECTS, VALID, WRONG } from './argument-cases.ts'

let cluster
let client
const warned = vi.fn()
beforeAll(async () => {
  cluster = await testCluster({ nodes: 1, seed: 1 })
  client = cluster.client()
  process.on('warning', warned)
})
afterAll(async () => {
  process.off('warning', warned)
  await cluster.close()
})

/** Makes the call and uses its result, as far as that may reveal a wrong argument. */
async function use(subject, method, values) {
  let result = subject[method](...values)
  if (typeof result?.commit === 'function') result = result.commit()
  else if (result?.operation !== undefined) result = client.txn().then(result).commit()
  else if (result?.operand !== undefined) result = client.txn().if(result).commit()
  result = await result
  try {
    await (result?.ready ?? result?.[Symbol.asyncIterator]?.().next())
  } finally {
    if (result !== subject) await result?.[Symbol.asyncDispose]?.()
  }
}

/** Resolves with the error of the call, if any. Its batches are shared with two other calls, which must succeed. */
async function errorOf(subject, method, values) {
  const [error] = await Promise.all([
    use(subject, method, values).catch((thrown) => thrown),
    client.put('bystander', 'x'),
    client.get('bystander'),
  ])
  return error
}

/** Yields the wrong calls of a method. The names of its options come from the error for an unknown one. */
async function* wrongCalls(subject, method, parameters) {
  const valid = parameters.map(({ value }) => value)
  for (const [at, { value, isOptions, alsoValid }] of parameters.entries()) {
    for (const [kind, wrong] of Object.entries(WRONG)) if (!alsoValid.includes(kind)) yield valid.with(at, wrong)
    if (!isOptions) continue
    const unknown = await errorOf(subject, method, valid.with(at, { ...value, misspelled: 1 }))
    const [, names] = /unknown option misspelled; valid options are ([\w, ]+)/.exec(unknown?.message)
    for (const name of names.split(', '))
      for (const [kind, wrong] of Object.entries(WRONG))
        if (kind !== 'undefined' && !VALID[name]?.includes(kind)) yield valid.with(at, { ...value, [name]: wrong })
  }
}

const isClear = (error) =>
  error instanceof ClientError &&
  ['BAD_PARAMETER', 'BAD_REQUEST', 'KEY_REQUIRED'].includes(error.code) &&
  error.outcome === 'not-applied'

it.each(Object.keys(SUBJECTS))('%s rejects every wrong argument and option', async (name) => {
  const [open, methods] = SUBJECTS[name]
  const [subject] = [await open(client)].flat()
  const faults = []
  for (const [method, parameters] of Object.entries(methods))
    for await (const values of wrongCalls(subject, method, parameters)) {
      const error = await errorOf(subject, method, values)
      if (!isClear(error))
        faults.push(`${method}(${inspect(values, { breakLength: Infinity })}): ${error?.code} ${error?.message}`)
    }
  expect(faults).toEqual([])
  await nextTurn()
  expect(warned).not.toHaveBeenCalled()
})
