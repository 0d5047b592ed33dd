// Content negotiation: the Accept header with weights, wildcards and every syntax that RFC 9110 allows.
import { expect, it } from 'vitest'
import { EVENT_STREAM, NDJSON, preferredType } from '../../../src/server/http/parsing/accept.ts'

const JSON_TYPE = 'application/json'
const preferred = (accept?: string) => preferredType(accept, [NDJSON, JSON_TYPE])

it('prefers the type with the highest weight, and the first of equal weights', () => {
  expect(preferred(`${JSON_TYPE};q=0.5, ${NDJSON}`)).toBe(NDJSON)
  expect(preferred(`${NDJSON};q=0.5, ${JSON_TYPE};q=0.8`)).toBe(JSON_TYPE)
  expect(preferred(`${NDJSON}, ${JSON_TYPE}`)).toBe(NDJSON)
  expect(preferred(`${JSON_TYPE}, ${NDJSON}`)).toBe(JSON_TYPE)
})

it('never chooses a type with weight 0', () => {
  for (const zero of ['0', '0.', '0.000']) expect(preferred(`${NDJSON};q=${zero}`)).toBeUndefined()
})

it('ignores case, spaces, other parameters and empty elements', () => {
  expect(preferred(`,, Application/X-NDJSON ;charset=utf-8; Q=0.9 ,${JSON_TYPE};q=0.1`)).toBe(NDJSON)
  expect(preferred(`${NDJSON};q=high`)).toBe(NDJSON)
})

it('a wildcard selects no type, but overrides a type with a lower weight', () => {
  for (const accept of [undefined, '', '*/*', 'application/*', 'text/html, */*;q=0.8'])
    expect(preferred(accept)).toBeUndefined()
  expect(preferred(`${NDJSON}, */*`)).toBe(NDJSON)
  expect(preferred(`${NDJSON};q=0.1, */*;q=0.5`)).toBeUndefined()
  expect(preferredType(`text/*;q=0.3, ${EVENT_STREAM}`, [EVENT_STREAM])).toBe(EVENT_STREAM)
})
