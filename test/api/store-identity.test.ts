// The IDs of restored stores tell a client which of them descend from its own.
import { expect, it } from 'vitest'
import { isSameLineage, successorId } from '../../src/api/store-identity.ts'

const ORIGINAL = { name: 'main', id: '0123456789abcdef' }
const RANDOM = 'aaaaaaaabbbbbbbb'

it('a successor has a new ID of the same length, in the lineage of its original', () => {
  const id = successorId(ORIGINAL.id, RANDOM)
  expect(id).toBe('01234567bbbbbbbb')
  expect(isSameLineage({ name: 'main', id }, ORIGINAL)).toBe(true)
})

it('a copy and a store of another name have their own lineage', () => {
  expect(isSameLineage({ name: 'main', id: successorId(undefined, RANDOM) }, ORIGINAL)).toBe(false)
  expect(isSameLineage({ ...ORIGINAL, name: 'other' }, ORIGINAL)).toBe(false)
})
