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

function witnessed(): { world: World; witness: VersionChecker } {
  const world = new World()
  return { world, witness: new VersionChecker(world, new Situations()) }
}

function appendAt(index: number): LogEntry {
  const body = new ByteWriter()
  encodeCommand(body, { op: 'append', key: 'k', value: Buffer.from('x'), condition: NO_CONDITION })
  const tag = { member: '0000000000000001', boot: 1, number: 1 }
  const groups = [{ tag, body: body.finish(), commands: 1 }]
  return { index, term: 1, kind: 'normal', data: encodeEntry({ clusterTimeMs: 0, groups }) }
}

const after = (index: number, clusterVersion: number): KvMeta => ({ ...initialMeta(), term: 1, index, clusterVersion })

describe('the version checker detects', () => {
  it('an append before the version is raised, and allows one afterwards', () => {
    const { world, witness } = witnessed()
    witness.onFirstApplied('n1', after(5, 2))
    witness.onEntry(appendAt(6))
    expect(world.violation).toBe(undefined)
    witness.onEntry(appendAt(5))
    expect(world.violation?.message).toContain('entry 5 of term 1 appends')
  })

  it('a membership change before the version is raised', () => {
    const { world, witness } = witnessed()
    witness.onFirstApplied('n1', after(5, 3))
    witness.onEntry({ index: 6, term: 1, kind: 'configuration', data: new Uint8Array() })
    expect(world.violation).toBe(undefined)
    witness.onEntry({ index: 5, term: 1, kind: 'configuration', data: new Uint8Array() })
    expect(world.violation?.message).toContain('entry 5 of term 1 changes members')
  })

  it('a version that decreases', () => {
    const { world, witness } = witnessed()
    witness.onFirstApplied('n1', after(5, 2))
    witness.onFirstApplied('n2', after(6, 1))
    expect(world.violation?.message).toContain('n2 is at cluster version 1 after entry 6, below 2')
  })

  it('a version raise that reaches an older member that was not excluded', () => {
    const { world, witness } = witnessed()
    witness.onWarned('n1')
    witness.onTooNew('n1')
    expect(world.violation).toBe(undefined)
    witness.onTooNew('n2')
    expect(world.violation?.message).toContain('n2 has only run the older release')
  })
})
