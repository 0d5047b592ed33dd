// Type-level tests for configurations and settings. The type checker verifies this file; it does nothing at run time.
import { expectTypeOf, test } from 'vitest'
import type { LoadedConfig, NodeConfig, startNode } from '../../../src/index.ts'
import type { Setting } from '../../../src/server/config/settings.ts'

test('startNode takes a loaded configuration, or one with only the required fields', () => {
  type Taken = Parameters<typeof startNode>[0]
  type Required = 'name' | 'dataDir' | 'listen' | 'peerListen' | 'peerAdvertise' | 'initialCluster'
  expectTypeOf<LoadedConfig['config']>().toExtend<Taken>()
  expectTypeOf<Pick<NodeConfig, Required>>().toExtend<Taken>()
  expectTypeOf<Omit<NodeConfig, 'name'>>().not.toExtend<Taken>()
})

test('a setting has only the keywords that are checked for its type', () => {
  const help = { kind: 'text', group: 'common', placeholder: 'TEXT', description: 'text' } as const
  const check = expectTypeOf<Setting>
  check({ ...help, type: 'string', maxLength: 1 })
  // @ts-expect-error: an unknown keyword
  check({ ...help, type: 'string', format: 'uri' })
  // @ts-expect-error: a keyword for integers
  check({ ...help, type: 'string', maximum: 1 })
  // @ts-expect-error: a keyword for strings
  check({ ...help, type: 'integer', minimum: 0, maximum: 1, enum: ['1'] })
  // @ts-expect-error: an unknown type
  check({ ...help, type: 'boolean' })
})
