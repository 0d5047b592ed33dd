// The checks of membership changes: which members form a quorum, that removed members stay removed, and that operators
// get correct responses.
import { describe, expect, it } from 'vitest'
import { encodeConfiguration } from '../../../src/node/configuration-codec.ts'
import { Configurations, votersWithout } from './configurations.ts'
import { LogMirror } from './log-mirror.ts'
import { MembershipLedger } from './membership-ledger.ts'
import { Situations } from './situations.ts'
import { World } from './world.ts'

const member = (digit) => ({ id: digit.repeat(16), name: `n${digit}`, peer: '' })
const [N1, N2, N3, N4] = ['1', '2', '3', '4'].map(member)
const ids = (members) => members.map(({ id }) => id)

function configurationOf(members, voters, votersOutgoing = []) {
  const confState = {
    voters: ids(voters),
    votersOutgoing: ids(votersOutgoing),
    learners: [],
    learnersNext: [],
    autoLeave: false,
  }
  return { members, confState, membership: { instanceId: '0'.repeat(16), standbys: [], successions: [], removed: [] } }
}

function founded() {
  const world = new World()
  const configurations = new Configurations(world, new Situations(), [N1, N2, N3])
  const add = (index, term, configuration) => {
    const entry = { index, term, kind: 'configuration', data: encodeConfiguration(configuration) }
    configurations.onEntry(entry, configurations.current)
    return entry
  }
  return { world, configurations, add }
}

describe('a configuration', () => {
  it('takes effect in exactly the logs that contain its entry', () => {
    const { configurations, add } = founded()
    const entries = [add(1, 2, configurationOf([N1, N2], [N1, N2]))]
    const log = new LogMirror()
    expect(configurations.inForce(log).index).toBe(0)
    log.append({ hardState: undefined, entries, snapshot: undefined })
    expect(configurations.inForce(log)).toMatchObject({ index: 1, term: 2 })
    expect(configurations.inForce(log, 0).index).toBe(0)
    log.append({
      hardState: undefined,
      entries: [{ index: 1, term: 3, kind: 'no-op', data: Buffer.alloc(0) }],
      snapshot: undefined,
    })
    expect(configurations.inForce(log).index).toBe(0)
  })

  it('needs both majorities while it is joint, until it may have been completed or withdrawn', () => {
    const joint = configurationOf([N1, N2, N3, N4], [N4], [N1, N2, N3])
    const isNew = (id) => id === N4.id
    expect(votersWithout(joint, isNew)).toEqual(ids([N1, N2, N3]))
    expect(votersWithout(joint, isNew, { isSettled: true })).toBe(undefined)
    const isOld = (id) => id !== N4.id
    expect(votersWithout(joint, isOld)).toEqual([N4.id])
    expect(votersWithout(joint, isOld, { isWithdrawn: true })).toBe(undefined)
    expect(votersWithout(joint, isNew, { isWithdrawn: true })).toEqual(ids([N1, N2, N3]))
  })

  it('must not bring a removed member back', () => {
    const { world, configurations, add } = founded()
    add(1, 1, configurationOf([N1, N2], [N1, N2]))
    add(2, 1, configurationOf([N1, N2, N3], [N1, N2]))
    configurations.onFirstApplied(1, 1)
    expect(world.violation).toBe(undefined)
    configurations.onFirstApplied(2, 1)
    expect(world.violation?.message).toContain('brings back n3')
  })
})

describe('the membership ledger detects', () => {
  const smaller = { ...configurationOf([N1, N2], [N1, N2]), index: 5, term: 1, seenMs: 0 }
  const order = { action: 'remove', names: ['n3'] }

  it('a voter that is removed without a request', () => {
    const { world, configurations } = founded()
    new MembershipLedger(world, configurations).onSeen(smaller, configurations.current)
    expect(world.violation?.message).toContain('drops the voter n3, which nobody has ordered')
  })

  it('a request that is rejected but executed', () => {
    const { world, configurations } = founded()
    const ledger = new MembershipLedger(world, configurations)
    const given = ledger.onGiven(order, 0)
    ledger.onSeen(smaller, configurations.current)
    expect(world.violation).toBe(undefined)
    ledger.onRejected(given, 'CONFLICT')
    expect(world.violation?.message).toContain('the order to remove n3 is refused (CONFLICT)')
  })

  it('an incorrect response', () => {
    const { world, configurations, add } = founded()
    const ledger = new MembershipLedger(world, configurations)
    const given = ledger.onGiven(order, 0)
    add(5, 1, smaller)
    configurations.onFirstApplied(5, 1)
    ledger.onAnswered(given, { voters: 2, tolerance: 0 })
    expect(world.violation).toBe(undefined)
    ledger.onAnswered(given, { voters: 1, tolerance: 0 })
    expect(world.violation?.message).toContain('it is not carried out')
  })
})
