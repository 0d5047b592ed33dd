// VersionChecker reports violations of the upgrade rules, and nothing else.
import { describe, expect, it } from 'vitest'
import { encodeCommand, encodeEntry } from '../../../src/api/codec/command-codec.ts'
import { NO_CONDITION } from '../../../src/api/commands.ts'
import { initialMeta } from '../../../src/kv/index.ts'
import type { KvMeta } from '../../../src/kv/types.ts'
import { ByteWriter } from '../../../src/lib/bytes.ts'
import type { LogEntry } from '../../../src/raft/index.ts'
import { Situations } from './situations.ts'
import { VersionChecker } from './version-checker.ts'
import { World } from './world.ts'

/** The checker has seen entry 5 raise the cluster version. */
function raisedTo(version: number): { world: World; checker: VersionChecker } {
  const world = new World()
  const checker = new VersionChecker(world, new Situations())
  checker.onFirstApplied('n1', after(5, version))
  return { world, checker }
}

function appendAt(index: number, number = 1): LogEntry {
  const body = new ByteWriter()
  encodeCommand(body, { op: 'append', key: 'k', value: Buffer.from('x'), condition: NO_CONDITION })
  const tag = { member: '0000000000000001', boot: 1, number }
  const groups = [{ tag, body: body.finish(), commands: 1 }]
  return { index, term: 1, kind: 'normal', data: encodeEntry({ clusterTimeMs: 0, groups }) }
}

const after = (index: number, clusterVersion: number): KvMeta => ({ ...initialMeta(), term: 1, index, clusterVersion })

describe('the version checker detects', () => {
  it('an append before the version is raised, and allows one afterwards', () => {
    const { world, checker } = raisedTo(2)
    checker.onEntry(appendAt(6))
    expect(world.violation).toBe(undefined)
    checker.onEntry(appendAt(5))
    expect(world.violation?.message).toContain('entry 5 of term 1 needs cluster version 2, and follows 1')
  })

  it('a membership change before the version is raised', () => {
    const { world, checker } = raisedTo(3)
    checker.onEntry({ index: 6, term: 1, kind: 'configuration', data: new Uint8Array() })
    expect(world.violation).toBe(undefined)
    checker.onEntry({ index: 5, term: 1, kind: 'configuration', data: new Uint8Array() })
    expect(world.violation?.message).toContain('entry 5 of term 1 changes members')
  })

  it('a version that decreases', () => {
    const { world, checker } = raisedTo(2)
    checker.onFirstApplied('n2', after(6, 1))
    expect(world.violation?.message).toContain('n2 is at cluster version 1 after entry 6, below 2')
  })

  it('a client write of an upgraded node below the minimum version', () => {
    const { world, checker } = raisedTo(8)
    checker.onFirstApplied('n1', after(7, 9))
    checker.onUpgradedAppend('n1', appendAt(8), () => true)
    checker.onUpgradedAppend('n1', appendAt(6), () => false)
    checker.onUpgradedAppend('n1', appendAt(6, 0), () => true)
    expect(world.violation).toBe(undefined)
    checker.onUpgradedAppend('n1', appendAt(6), () => true)
    expect(world.violation?.message).toContain('n1 is upgraded, and proposes a write in entry 6 at cluster version 8')
  })
})
