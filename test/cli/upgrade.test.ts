// Tests the output and exit codes of `quorate upgrade` for various mixes of members.
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { json, problem, ScriptedCluster, type Step } from '../support/scripted-node.ts'
import { run, type Run } from './data-harness.ts'

let cluster: ScriptedCluster

beforeAll(async () => {
  cluster = await ScriptedCluster.start(['n1'])
})
afterAll(() => cluster[Symbol.asyncDispose]())

type Member = readonly [version: string | null, supports: number | null]
const OLD: Member = ['0.1.0', 1]
const NEW: Member = ['0.2.0', 2]
const LATEST: Member = ['0.2.0', 3]
const NINE: Member = ['0.9.0', 8]
const TEN: Member = ['0.10.0', 8]
const AWAY: Member = [null, null]

/** n1 is the leader. */
const statusOf = (clusterVersion: number, members: readonly Member[]): Step =>
  json(200, {
    clusterId: '0123456789abcdef',
    clusterVersion,
    term: 3,
    members: members.map(([version, supports], at) => ({
      name: `n${at + 1}`,
      id: `${at + 1}`.repeat(16),
      peer: '127.0.0.1:7701',
      kind: 'voter',
      role: version === null ? null : at === 0 ? 'leader' : 'follower',
      version,
      supports,
    })),
  })

/** The node has no route for stores. */
const answerWith = (clusterVersion: number, members: readonly Member[]): void =>
  cluster.script(statusOf(clusterVersion, members), problem('NOT_FOUND'))

const upgrade = (...args: string[]): Promise<Run> => run(['upgrade', ...args, '--endpoints', cluster.endpoints[0]!])

describe('upgrade status', () => {
  test.each<[string, number, readonly Member[], number, RegExp, readonly string[]]>([
    [
      'before it',
      1,
      [OLD, OLD, OLD],
      0,
      /^cluster version 1: no upgrade is in progress\n/,
      ['ready', 'ready', 'ready'],
    ],
    [
      'in the middle',
      1,
      [OLD, NEW, OLD],
      1,
      /version 2 is available\nSome members do not support version 2 yet/,
      ['upgrade it last, because it is the leader', 'ready', 'upgrade it'],
    ],
    ['with the leader left', 1, [OLD, NEW, NEW], 1, /Some members/, ['upgrade it', 'ready', 'ready']],
    [
      'with a member away',
      1,
      [NEW, NEW, AWAY],
      1,
      /Some members/,
      ['ready', 'ready', expect.stringContaining('permanently lost: quorate upgrade finish --without n3 --endpoints ')],
    ],
    [
      'when it can be finished',
      1,
      [NEW, NEW, NEW],
      0,
      /To enable it, run: quorate upgrade finish --endpoints \S+\n/,
      ['ready', 'ready', 'ready'],
    ],
    [
      'over two versions',
      1,
      [LATEST, LATEST, LATEST],
      0,
      /version 3 is available\nAll members support version 3\./,
      ['ready', 'ready', 'ready'],
    ],
    [
      'after it',
      2,
      [NEW, NEW, AWAY],
      0,
      /^cluster version 2: .*the release of n3 is unknown\n/,
      ['ready', 'ready', 'start it'],
    ],
    [
      'with one cluster version and two releases',
      8,
      [NINE, TEN, NINE],
      0,
      /^cluster version 8: some members run release 0.10.0, but n1 runs 0.9.0, and n3 runs 0.9.0\n/,
      ['upgrade it last, because it is the leader', 'ready', 'upgrade it'],
    ],
    [
      'with two releases that support the next version',
      7,
      [NINE, TEN, TEN],
      0,
      /All members support version 8[^]*However, some members run release 0.10.0, but n1/,
      ['upgrade it', 'ready', 'ready'],
    ],
  ])('%s', async (_when, version, members, exitCode, summary, advice) => {
    answerWith(version, members)
    const shown = await upgrade('status')
    expect(shown).toMatchObject({ exitCode, stderr: '' })
    const lines = shown.stdout.toString().trimEnd().split('\n')
    expect(shown.stdout.toString()).toMatch(summary)
    const column = lines.at(-4)!.indexOf('WHAT TO DO')
    expect(lines.slice(-3).map((line) => line.slice(column))).toEqual(advice)
  })

  test('as JSON', async () => {
    answerWith(1, [NEW, AWAY])
    const { stdout, exitCode } = await upgrade('status', '--json')
    expect(exitCode).toBe(1)
    expect(JSON.parse(stdout.toString())).toEqual({
      clusterVersion: 1,
      next: 2,
      isReady: false,
      members: [
        { name: 'n1', role: 'leader', version: '0.2.0', supports: 2 },
        { name: 'n2', role: null, version: null, supports: null },
      ],
    })
  })
})

const finish = (members, result, ...flags) => {
  cluster.script(statusOf(2, members), result, problem('NOT_FOUND'))
  return upgrade('finish', '--timeout', '5s', ...flags)
}

describe('upgrade finish', () => {
  const FINISHED = json(200, { clusterVersion: 2 })

  test('prints the new cluster version, and accepts --without names separated by spaces or commas', async () => {
    const plain = await finish([NEW, NEW], FINISHED)
    expect(plain).toMatchObject({ exitCode: 0, stderr: '' })
    expect(plain.stdout.toString()).toBe('the upgrade is finished: cluster version 2\n')
    const { stdout } = await finish([NEW, AWAY, OLD, AWAY], FINISHED, '--without', 'n2', 'n3,n4', '--json')
    expect(stdout.toString()).toBe('{"clusterVersion":2}\n')
    expect(cluster.requests[1].body.toString()).toBe('{"without":["n2","n3","n4"]}')
  })

  test.each([
    [[TEN, TEN, NINE], [], 1, 'n3 runs 0.9.0: upgrade it to 0.10.0'],
    [[TEN, TEN, AWAY], [], 1, 'n3 does not respond: start it or, if it is permanently lost, pass --without n3'],
    [[NEW, LATEST, NEW], ['--without', 'n1,n3'], 1, 'not finished. n1 runs'],
    [[TEN, TEN, TEN], ['--without', 'n4'], 2, '--without names n4, which is not a member'],
  ])('changes nothing with the members %j and the flags %j', async (members, flags, exitCode, text) => {
    expect(await finish(members, FINISHED, ...flags)).toMatchObject({ exitCode, stderr: expect.stringContaining(text) })
    expect(cluster.requests).toHaveLength(1)
  })

  test.each([
    ['CONFLICT', 1],
    ['MEMBER_NOT_FOUND', 3],
  ])('%s exits with %i', async (code, exitCode) => {
    const failed = await finish([NEW, NEW], problem(code, { detail: 'n3 runs release 0.1.0: upgrade it.' }))
    expect(failed).toMatchObject({ exitCode, stdout: Buffer.alloc(0) })
    expect(failed.stderr).toContain('n3 runs release 0.1.0: upgrade it.')
  })
})
