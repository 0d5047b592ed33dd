// Type-level tests for configurations and settings. The type checker verifies this file; it does nothing at run time.
import { expectTypeOf, test } from 'vitest'
import type { LoadedConfig, NodeConfig, startNode } from '../../../src/index.ts'
import type { Setting } from '../../../src/server/config/settings.ts'

/** All fields of release 0.1.0. */
const first = {
  name: 'n1',
  dataDir: 'data',
  listen: { host: '127.0.0.1', port: 0 },
  peerListen: { host: '127.0.0.1', port: 0 },
  initialCluster: [{ name: 'n1', peer: '127.0.0.1:7701' }],
  advertise: undefined,
  peerAdvertise: '127.0.0.1:7701',
  clusterToken: '',
  peerSecret: undefined,
  heartbeatMs: 50,
  electionTimeoutMs: 300,
  logLevel: 'info' as const,
  logFormat: 'auto' as const,
  cacheBytes: 1,
  logSegmentBytes: 1,
  logRetainBytes: 1,
  logRetainEntries: 1,
  spaceReserveBytes: 1,
  ballastBytes: 1,
  historyAgeMs: 1,
  historyRevisions: 1,
  historyBytes: 1,
}

/** The additional required fields of release 0.2.0. */
const second = {
  join: [],
  whenLost: 'stop' as const,
  upgrade: 'manual' as const,
  stateRepair: 'auto' as const,
  slowMs: 1,
  scrubIntervalMs: 1,
  backup: {
    to: 'backups',
    region: undefined,
    endpoint: undefined,
    keyFile: undefined,
    everyMs: 1,
    logEveryMs: 1,
    keepMs: 1,
    foundsEmpty: false,
  },
}

const tls = { certFile: 'cert', keyFile: 'key', clientCaFile: undefined, mode: 'accept' as const }

type First = typeof first
type Second = typeof second

/** Unlike object literal types, interfaces never match a template index signature. */
interface OwnConfig extends First {
  readonly own: string
}

test('a configuration requires the fields of release 0.1.0 and accepts any newer ones', () => {
  expectTypeOf<First>().toExtend<NodeConfig>()
  expectTypeOf<First & Pick<Second, 'slowMs'>>().toExtend<NodeConfig>()
  expectTypeOf<First & Second>().toExtend<NodeConfig>()
  expectTypeOf<First & Second & { tls: typeof tls }>().toExtend<NodeConfig>()
  expectTypeOf<LoadedConfig['config']>().toExtend<NodeConfig>()
  expectTypeOf<Omit<First, 'name'>>().not.toExtend<NodeConfig>()
  expectTypeOf<First & { slowMs: string }>().not.toExtend<NodeConfig>()
})

test('startNode accepts all of these configurations', () => {
  type Taken = Parameters<typeof startNode>[0]
  expectTypeOf<NodeConfig>().toExtend<Taken>()
  expectTypeOf<LoadedConfig['config']>().toExtend<Taken>()
  expectTypeOf<OwnConfig>().toExtend<Taken>()
  expectTypeOf<Omit<First, 'name'>>().not.toExtend<Taken>()
})

test('reading a configuration gives the types of release 0.2.0', () => {
  expectTypeOf<NodeConfig['join']>().toEqualTypeOf<readonly string[]>()
  expectTypeOf<NodeConfig['slowMs']>().toEqualTypeOf<number>()
  expectTypeOf<NodeConfig['whenLost']>().toEqualTypeOf<'stop' | 'rejoin'>()
  expectTypeOf<LoadedConfig['config']['join']>().toEqualTypeOf<readonly string[]>()
})

test('NodeConfig is an object type that applications can extend and map', () => {
  interface Extended extends NodeConfig {
    readonly extra: string
  }
  expectTypeOf<First & { extra: string }>().toExtend<Extended>()
  expectTypeOf<Extended['slowMs']>().toExtend<number>()
  expectTypeOf<OwnConfig>().toExtend<NodeConfig>()
  expectTypeOf<NodeConfig>().toExtend<Omit<NodeConfig, 'name'>>()
  expectTypeOf<{ config: NodeConfig; warnings: [] }>().toExtend<LoadedConfig>()
  expectTypeOf<Parameters<typeof startNode>[0]['slowMs']>().toExtend<number>()
  expectTypeOf((config: NodeConfig, more: Partial<NodeConfig>) => ({
    ...config,
    ...more,
  })).returns.toExtend<NodeConfig>()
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
