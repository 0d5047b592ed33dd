// Writes to a store that has no memory for the results of sessions. It does not remember that it has rejected them.
import { expect, test } from 'vitest'
import { encodeBatchResponse } from '../../src/api/codec/batch-codec.ts'
import { TransportError } from '../../src/client/index.ts'
import { BATCH_TYPE } from '../support/batch-responses.ts'
import { recordedClient } from './recorded-client.ts'

const REJECTION = { kind: 'refused', reason: 'too-many-sequences', revision: 0 } as const
const full = () => ({
  status: 200,
  headers: BATCH_TYPE,
  body: encodeBatchResponse([{ kind: 'result', result: REJECTION }]),
})
const broken = () => Promise.reject(new TransportError('broken', 'the connection broke'))

/** Adds to a counter. `responseTo` gets the number of the attempt, and returns undefined to let it reach the store. */
async function add(responseTo) {
  const world = await recordedClient()
  let attempts = 0
  world.intercept = ({ what }) => (what === 'add' ? responseTo(attempts++) : undefined)
  return world.settle(world.client.add('sum', 1))
}

test('a write fails immediately if its only attempt is rejected', async () => {
  await expect(add(full)).rejects.toMatchObject({ code: 'OVERLOADED', outcome: 'not-applied', attempts: 1 })
})

test('a write is retried if an earlier attempt may still be applied', async () => {
  expect(await add((attempt) => [broken, full][attempt]?.())).toMatchObject({ value: 1n })
})

test('its outcome is unknown if the store stays full', async () => {
  const adding = add((attempt) => (attempt === 0 ? broken() : full()))
  await expect(adding).rejects.toMatchObject({ code: 'OVERLOADED', outcome: 'unknown' })
})
