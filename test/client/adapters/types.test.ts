// Type tests for the adapters. The type checker verifies this file.
import type { KeyvStoreAdapter } from 'keyv'
import { expectTypeOf, test } from 'vitest'
import { KeyvQuorate } from '../../../src/client/adapters/keyv.ts'

class Lowercase extends KeyvQuorate {
  override get(key: string): Promise<string | undefined> {
    return super.get(key.toLowerCase())
  }
}

const asAdapter = (store: KeyvQuorate): KeyvStoreAdapter => store

test('KeyvQuorate is a KeyvStoreAdapter, as cacheable requires', () => {
  expectTypeOf(asAdapter).returns.toEqualTypeOf<KeyvStoreAdapter>()
})

test('subclasses and test doubles of KeyvQuorate need no type parameters', () => {
  expectTypeOf<Lowercase>().toExtend<KeyvQuorate>()
  const double: Pick<KeyvQuorate, 'get' | 'getMany'> = { get: async (key) => key, getMany: async (keys) => [...keys] }
  expectTypeOf(double.get('k')).toEqualTypeOf<Promise<string | undefined>>()
})
