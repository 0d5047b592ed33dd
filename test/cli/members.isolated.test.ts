// Tests the output and exit codes of `quorate member` against a node with scripted membership.
import { join } from 'node:path'
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { directoryWith } from '../mapreduce/temp-directory.ts'
import { json, problem, reset, ScriptedCluster, type Step } from '../support/scripted-node.ts'
import { inZones } from '../support/zones.ts'
import { run, type Run, type RunOptions } from './data-harness.ts'

let cluster: ScriptedCluster
let self: Step

beforeAll(async () => {
  cluster = await ScriptedCluster.start(['n1'])
  // The node reports no diagnostics. Requests for settings do not advance the script.
  cluster.nodes[0]!.step = (request, ...rest) => {
    if (request.url.startsWith('/v1/auth/self')) return self(request, ...rest)
    return (request.url === '/v1/diagnostics' ? problem('NOT_FOUND') : cluster.next())(request, ...rest)
  }
})
afterAll(() => cluster[Symbol.asyncDispose]())

const member = (name: string, facts: object = {}): object => {
  const number = Number(name.slice(1))
  const http = 7690 + 10 * number
  const [url, peer] = [`http://127.0.0.1:${http}`, `127.0.0.1:${http + 1}`]
  const steady = { kind: 'voter', role: number === 1 ? 'leader' : 'follower', lagEntries: 0, reachable: true }
  return { name, id: `${number}`.repeat(16), url, peer, ...steady, ...facts }
}
const learner = (name: string, waitsFor: string, standby = false): object =>
  member(name, { kind: 'learner', role: 'learner', waitsFor, standby })
const LOST = { role: null, reachable: false, url: null, lagEntries: 700 }
const three = [member('n1'), member('n2'), member('n3')]

const viewOf = (members: readonly object[], facts: object = {}): Step =>
  json(200, { clusterId: '0123456789abcdef', clusterVersion: 9, term: 3, tolerance: 1, members, ...facts })

const done = (voters: number, tolerance: number): Step => json(200, { voters, tolerance })

const quorate = (args: readonly string[], options?: RunOptions): Promise<Run> =>
  run(['member', ...args, '--endpoints', cluster.endpoints[0]!], options)

/** All requests except those for the cluster status. */
const orders = (): readonly string[] =>
  cluster.requests
    .filter(({ url }) => url !== '/v1/cluster' && url !== '/v1/diagnostics' && !url.startsWith('/v1/auth/self'))
    .map(({ method, url, body }) => `${method} ${url.replace(/[?&]timeout=\d+ms/, '')} ${body.toString()}`)

const inMode = (mode: string): Step => json(200, { mode, account: '', tokenId: null, roles: [], grants: [] })

beforeEach(() => {
  self = inMode('enforce')
  cluster.script(viewOf(three))
})

describe('member list', () => {
  test('shows voters, non-voters with the reason, and the remedy for a lost voter', async () => {
    const learners = [learner('n4', 'it lacks 7 entries'), learner('n5', 'it is a standby by order', true)]
    const replaced = member('n6', { ...LOST, waitsFor: 'n7 takes its place' })
    cluster.script(viewOf([member('n1'), member('n2'), member('n3', LOST), ...learners, replaced], { tolerance: 0 }))
    const { stdout, exitCode } = await quorate(['list'])
    expect(exitCode).toBe(0)
    expect(stdout.toString().replaceAll(/ {2,}/g, '  ').split('\n')).toEqual([
      '4 voters, no more may fail',
      '',
      'NAME  ROLE  ADDRESS  LAG  ALIVE  NOTE',
      'n1  leader  127.0.0.1:7701  0  yes  -',
      'n2  voter  127.0.0.1:7711  0  yes  -',
      expect.stringContaining(
        'n3  voter  127.0.0.1:7721  700  no  start it; if it is lost: quorate member replace n3 --by n5 --endpoints ',
      ),
      'n4  learner  127.0.0.1:7731  0  yes  it lacks 7 entries',
      'n5  standby  127.0.0.1:7741  0  yes  it is a standby by order',
      'n6  voter  127.0.0.1:7751  700  no  n7 takes its place',
      '',
    ])
  })

  test('shows the progress of a snapshot', async () => {
    cluster.script(viewOf([...three, { ...learner('n4', 'it lacks 7 entries'), snapshotBytes: 300 * 2 ** 20 }]))
    expect(String((await quorate(['list'])).stdout)).toMatch(/n4 .* receiving a snapshot: 300(\.0)? MiB so far\n/)
  })

  test('does not guess without a leader', async () => {
    cluster.script(viewOf([member('n1', { role: 'follower' })], { tolerance: null }))
    expect((await quorate(['list'])).stdout.toString()).toMatch(/^1 voter, no leader:/)
    expect(JSON.parse((await quorate(['list', '--json'])).stdout.toString())).toMatchObject({ tolerance: null })
  })
})

describe('a membership command', () => {
  test.each([
    [['remove', 'n2', 'n3'], 'DELETE /v1/members?names=n2,n3 {}', 'n2 and n3 removed: 3 voters, 1 more may fail\n'],
    [['remove', 'n2,n3'], 'DELETE /v1/members?names=n2,n3 {}', 'n2 and n3 removed: 3 voters, 1 more may fail\n'],
    [['promote', 'n2'], 'POST /v1/members/n2/promote {}', 'n2 promoted: 3 voters, 1 more may fail\n'],
    [['demote', 'n2'], 'POST /v1/members/n2/demote {}', 'n2 demoted: 3 voters, 1 more may fail\n'],
  ])('%j is forwarded, and its result is printed', async (args, request, text) => {
    cluster.script(viewOf(three), done(3, 1))
    expect(await quorate(args)).toEqual({ exitCode: 0, stdout: Buffer.from(text), stderr: '' })
    expect(orders()).toEqual([request])
  })

  test('removes nobody if a name is not a member', async () => {
    cluster.script(viewOf(three), done(3, 1))
    const { exitCode, stderr } = await quorate(['remove', 'n3', 'n8'])
    expect([exitCode, stderr, orders()]).toEqual([2, 'error: there is no member named n8; nothing was removed\n', []])
  })

  test('names the standby that takes the place of a removed voter', async () => {
    cluster.script(viewOf([...three, learner('n4', 'it is a standby', true)]), done(2, 0))
    expect((await quorate(['remove', 'n3'])).stderr).toContain('hint: the standby n4 is promoted automatically')
  })

  test('warns if the cluster tolerates no further failure', async () => {
    cluster.script(viewOf(three), done(2, 0))
    const { stdout, stderr } = await quorate(['remove', 'n3'])
    expect(stdout.toString()).toBe('n3 removed: 2 voters, no more may fail\n')
    expect(stderr).toMatch(/^warning: if one more voter fails, writes are unavailable until it returns\nhint: /)
    cluster.script(viewOf(three), done(1, 0))
    expect((await quorate(['remove', 'n2', 'n3'])).stderr).toMatch(/^warning: if the only voter fails/)
    cluster.script(viewOf(three), done(1, 0))
    const asJson = await quorate(['remove', 'n2', 'n3', '--json'])
    expect([asJson.stdout.toString(), asJson.stderr]).toEqual(['{"voters":1,"tolerance":0}\n', ''])
  })

  test.each([
    ['WOULD_LOSE_QUORUM', 1],
    ['NOT_CAUGHT_UP', 1],
    ['UPGRADE_PENDING', 1],
    ['MEMBER_NOT_FOUND', 3],
    ['CHANGE_IN_PROGRESS', 5],
    ['LEADERSHIP_LOST', 6],
  ] as const)('that is rejected with %s exits with %i and an explanation', async (code, exitCode) => {
    cluster.script(viewOf(three), problem(code, { detail: 'n3 has been silent for 12 min.' }))
    const refused = await quorate(['remove', 'n2', '--timeout', '500ms'])
    expect(refused).toMatchObject({ exitCode, stdout: Buffer.alloc(0) })
    expect(refused.stderr).toContain('n3 has been silent for 12 min.')
  })

  test('with an invalid name is a usage error', async () => {
    expect(await quorate(['remove', 'n/2'])).toMatchObject({ exitCode: 2 })
    expect(await quorate(['add', 'n 2'])).toMatchObject({ exitCode: 2 })
    expect(orders()).toEqual([])
  })
})

describe('member add', () => {
  const LOCAL = '--join 127.0.0.1:7701,127.0.0.1:7711,127.0.0.1:7721'

  test('prints a complete command if all members are local', async () => {
    const { stdout, stderr, exitCode } = await quorate(['add', 'n4'])
    expect([exitCode, stderr]).toEqual([
      0,
      'Start n4 with an empty data directory, adding any other options that the members have:\n',
    ])
    expect(stdout.toString()).toBe(
      `quorate serve --name n4 --data-dir ./data/n4 --listen 127.0.0.1:7730 --peer-listen 127.0.0.1:7731 ${LOCAL}\n`,
    )
    expect(orders()).toEqual([])
  })

  test('uses the ports of the other members, and a placeholder for the new address', async () => {
    const far = [1, 2].map((number) => {
      const host = `10.0.0.${number}`
      return member(`n${number}`, { url: number === 1 ? null : `http://${host}:80${number}0`, peer: `${host}:8021` })
    })
    cluster.script(viewOf(far))
    const { stdout, stderr } = await quorate(['add', 'n4'])
    expect(stderr).toMatch(/Replace HOST with the address of that machine:\n$/)
    expect(stdout.toString()).toBe(
      'quorate serve --name n4 --data-dir /var/lib/quorate --listen HOST:8020 --peer-listen HOST:8021 ' +
        '--join 10.0.0.1:8021,10.0.0.2:8021 --peer-secret-file /etc/quorate/peer-secret\n',
    )
    const { command } = JSON.parse((await quorate(['add', 'n4', '--host', 'fd00::4', '--json'])).stdout.toString())
    expect(command.slice(6, 10)).toEqual(['--listen', '[fd00::4]:8020', '--peer-listen', '[fd00::4]:8021'])
  })

  const REMOTE = [1, 2, 3].map((at) => member(`n${at}`, { url: `http://10.0.0.${at}:7700`, peer: `10.0.0.${at}:7701` }))

  test.each(['off', 'permissive'])('opens a member on the network if the auth mode is %s', async (mode) => {
    self = inMode(mode)
    expect(String((await quorate(['add', 'n4'])).stdout)).toMatch(/^quorate serve /)
    cluster.script(viewOf(REMOTE))
    const { stdout, stderr } = await quorate(['add', 'n4'])
    expect(String(stdout)).toMatch(/^QUORATE_OPEN_ACCESS=yes quorate serve /)
    expect(stderr).toMatch(/anyone who can reach it .* quorate auth mode enforce/)
    const { environment } = JSON.parse(String((await quorate(['add', 'n4', '--json'])).stdout))
    expect(environment).toEqual({ QUORATE_OPEN_ACCESS: 'yes' })
  })

  test('does not open a member if the auth mode is unknown', async () => {
    self = problem('NOT_FOUND')
    cluster.script(viewOf(REMOTE))
    const { stdout, stderr } = await quorate(['add', 'n4'])
    expect(String(stdout)).toMatch(/^quorate serve /)
    expect(stderr).toContain('unless the cluster enforces accounts')
  })

  test('prints the steps for the files of quorate init, also for a replacement', async () => {
    const directory = directoryWith()
    await run(['init', directory, 'n1=10.0.0.1', 'n2=10.0.0.2', 'n3=10.0.0.3'])
    const ca = ['--ca', join(directory, 'ca.pem')]
    const view = viewOf(REMOTE)
    cluster.script(view)
    expect(String((await quorate(['add', 'n4', '--host', '10.0.0.4', ...ca])).stdout)).toMatch(
      /^quorate init .* --join n4=10.0.0.4\nscp -r .* root@10.0.0.4:\nssh root@10.0.0.4 sh n4\/install.sh quorate-.*tgz\n$/,
    )
    cluster.script(view, done(3, 0), view)
    const { stdout } = await quorate(['replace', 'n3', '--by', 'n6', '--host', 'fd00::6', '--json', ...ca])
    const [init, scp, ssh] = JSON.parse(String(stdout)).steps
    expect([scp.at(-1), ssh[1]]).toEqual(['root@[fd00::6]:', 'root@fd00::6'])
    expect(String((await run(init.slice(1))).stdout).match(/https:\S+/g)).toEqual(
      ['10.0.0.1', '10.0.0.2', '[fd00::6]'].map((host) => `https://${host}:7700`),
    )
  })

  test('adds certificate flags if the other members serve HTTPS', async () => {
    const secure = three.map((one) => ({ ...one, url: one.url!.replace('http:', 'https:') }))
    cluster.script(viewOf(secure))
    expect((await quorate(['add', 'n4'])).stdout.toString()).toContain(
      ' --tls-cert ./data/tls/cert.pem --tls-key ./data/tls/key.pem --advertise https://127.0.0.1:7730',
    )
  })

  test('rejects a host that cannot reach the other members', async () => {
    const refused = await quorate(['add', 'n4', '--host', '10.0.0.4'])
    expect(refused).toMatchObject({ exitCode: 2, stdout: Buffer.alloc(0) })
    expect(refused.stderr).toContain('they use loopback addresses')
    expect((await quorate(['add', 'n4', '--host', 'localhost'])).stdout.toString()).toContain('127.0.0.1:7730')
  })

  test('rejects a name in use', async () => {
    const taken = await quorate(['add', 'n2'])
    expect(taken).toMatchObject({ exitCode: 1, stdout: Buffer.alloc(0) })
    expect(taken.stderr).toContain('quorate member replace n2')
  })
})

describe('member replace', () => {
  const withLost = [member('n1'), member('n2'), member('n3', LOST)]

  test('requests the replacement, and prints a command with the addresses of the lost member', async () => {
    cluster.script(viewOf(withLost), done(3, 0), viewOf(withLost))
    const { stdout, exitCode } = await quorate(['replace', 'n3'])
    expect(exitCode).toBe(0)
    expect(stdout.toString()).toBe(
      'quorate serve --name n3 --data-dir ./data/n3 --listen 127.0.0.1:7720 --peer-listen 127.0.0.1:7721 ' +
        '--join 127.0.0.1:7701,127.0.0.1:7711\n',
    )
    expect(orders()).toEqual(['POST /v1/members/n3/replace {"by":"n3"}'])
    cluster.script(viewOf(withLost), done(3, 0), viewOf(withLost))
    expect((await quorate(['replace', 'n3', '--by', 'n6'])).stdout.toString()).toMatch(/^quorate serve --name n6 /)
    expect(orders()).toEqual(['POST /v1/members/n3/replace {"by":"n6"}'])
  })

  test('prints no command if the replacement is a running standby', async () => {
    const view = viewOf([...withLost, learner('n4', 'it waits', true)])
    cluster.script(view, done(3, 0), view)
    const { stdout, stderr } = await quorate(['replace', 'n3', '--by', 'n4'])
    expect([stdout.toString(), stderr]).toEqual(['', expect.stringContaining('n4 is already a member')])
    expect(orders()).toEqual(['POST /v1/members/n3/replace {"by":"n4"}'])
  })

  test('avoids the ports of other members', async () => {
    const sideBySide = [1, 2, 3].map((number) =>
      member(`n${number}`, { url: `http://127.0.0.1:770${number}`, peer: `127.0.0.1:771${number}` }),
    )
    const view = viewOf([...sideBySide.slice(0, 2), { ...sideBySide[2], ...LOST }])
    cluster.script(view, done(3, 0), view)
    const { stdout } = await quorate(['replace', 'n3'])
    expect(stdout.toString()).toContain(' --listen 127.0.0.1:7720 --peer-listen 127.0.0.1:7713 ')
  })

  test('refetches the status, because a member that just died appeared reachable before', async () => {
    cluster.script(viewOf(three), done(3, 0), viewOf(withLost))
    const { stdout, stderr } = await quorate(['replace', 'n3'])
    expect(stdout.toString()).toMatch(/^quorate serve --name n3 /)
    expect(stderr).toMatch(/^Start n3/)
  })

  test('prints no command if the request is rejected', async () => {
    cluster.script(viewOf(three), problem('CONFLICT', { detail: 'n3 answers. Stop it first.' }))
    expect(await quorate(['replace', 'n3'])).toMatchObject({ exitCode: 1, stdout: Buffer.alloc(0) })
  })
})

describe('member cancel', () => {
  const change = 'the voters are changing from n1, n2, n3 to n1, n2'

  test('cancels the change that the list shows', async () => {
    cluster.script(viewOf(three, { change }))
    expect((await quorate(['list'])).stderr).toBe(`note: ${change}\n`)
    cluster.script(viewOf(three, { change }), done(3, 1))
    expect((await quorate(['cancel'])).stdout.toString()).toBe('the change was canceled: 3 voters, 1 more may fail\n')
    expect(orders()).toEqual(['DELETE /v1/cluster/change {}'])
  })

  test('reports that there is nothing to cancel', async () => {
    cluster.script(viewOf(three), done(3, 1))
    expect((await quorate(['cancel'])).stdout.toString()).toMatch(/^no change was in progress: /)
  })
})

describe('member distrust', () => {
  test('sends the request for one member', async () => {
    cluster.script(done(3, 1))
    expect(await quorate(['distrust', 'n3'])).toMatchObject({ exitCode: 0, stderr: '' })
    expect(orders()).toEqual(['POST /v1/members/n3/distrust {}'])
    expect(await quorate(['distrust', 'n3', 'n4'])).toMatchObject({ exitCode: 2 })
  })

  test('resolves a divergence that the list shows', async () => {
    const difference = 'The states of n1, n2 differ after entry 7, and no majority agrees.'
    cluster.script(viewOf(three, { difference }))
    expect((await quorate(['list'])).stderr).toBe(`warning: ${difference}\n`)
  })
})

/** Advances to the next status or failure when the progress output matches. */
async function waitThrough(args: readonly string[], turns: readonly (readonly [RegExp, Step])[]): Promise<Run> {
  const left = [...turns]
  const onStderr = (text: string): void => {
    if (left[0]?.[0].test(text) === true) cluster.script(left.shift()![1])
  }
  const result = await quorate([...args, '--wait'], { isTTY: true, onStderr })
  expect(left).toEqual([])
  return result
}

/** Makes each request take this long on the clock of the command. */
const waitSlowly = (stepMs: number, ...learners: readonly object[][]): Promise<Run> => {
  const now = performance.now.bind(performance)
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => now() + cluster.requests.length * stepMs)
  onTestFinished(() => clock.mockRestore())
  cluster.script(viewOf(three), ...learners.map((more) => viewOf([...three, ...more])))
  return quorate(['add', 'n4', '--wait', '--timeout', '1m'])
}
const copying = (snapshotBytes: number, lagEntries: number): object[] => [
  { ...learner('n4', 'it is behind'), snapshotBytes, lagEntries },
]

describe('--wait', () => {
  test('returns when the new member is a voter, despite intermediate failures', async () => {
    const { stdout, stderr, exitCode } = await waitThrough(
      ['add', 'n4', '--timeout', '100ms'],
      [
        [/waiting for n4 to join/, reset],
        [/no node responds/, viewOf([...three, learner('n4', 'it lacks 7 entries')])],
        [/n4, which has joined: it lacks 7 entries/, viewOf([...three, member('n4'), member('n5')], { tolerance: 2 })],
      ],
    )
    expect(exitCode).toBe(0)
    expect(stdout.toString()).toMatch(/^quorate serve .*\nn4 is a voter: 5 voters, 2 more may fail\n$/)
    expect(stderr.endsWith('\r\u001B[K')).toBe(true)
  })

  test('returns with the reason when it is a standby, also if it had already joined', async () => {
    cluster.script(viewOf([...three, learner('n4', 'with 4 voters it would survive no more', true)]))
    const { stdout, stderr } = await quorate(['add', 'n4', '--wait'])
    expect([stdout.toString(), stderr]).toEqual(['n4 is a standby: with 4 voters it would survive no more\n', ''])
    const asJson = await quorate(['add', 'n4', '--wait', '--json'])
    expect(JSON.parse(asJson.stdout.toString())).toMatchObject({ member: { name: 'n4', standby: true }, tolerance: 1 })
  })

  test('logs its progress without a terminal', async () => {
    const now = performance.now.bind(performance)
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => now() + cluster.requests.length * 5_000)
    onTestFinished(() => clock.mockRestore())
    const joined = viewOf([...three, learner('n4', 'it lacks 7 entries')])
    cluster.script(joined, joined, joined, viewOf([...three, member('n4')]))
    const { stderr } = await quorate(['add', 'n4', '--wait', '--timeout', '1m'])
    expect(stderr).toBe('waiting for n4, which has joined: it lacks 7 entries\n')
  })

  test('shows the progress of a snapshot, and the lag before and after it', async () => {
    const lagging = [learner('n4', 'it is behind')]
    const { stderr } = await waitSlowly(5_000, lagging, copying(2 ** 20, 5), copying(2 ** 30, 6), lagging, [
      member('n4'),
    ])
    expect(stderr.match(/(?<=which has joined: ).*/g)).toEqual([
      'it is behind',
      'receiving a snapshot: 1 MiB so far',
      'receiving a snapshot: 1 GiB so far',
      'it is behind',
    ])
  })

  test('continues for as long as the new member receives data or reduces its lag', async () => {
    const steps = [[], [], [], copying(1, 5), copying(2, 6), copying(3, 7), copying(3, 6), copying(3, 5)]
    expect(await waitSlowly(40_000, ...steps, [member('n4')])).toMatchObject({ exitCode: 0 })
  })

  test.each([
    ['does not join', Array.from({ length: 16 }, () => []), /gave up waiting for n4 to join after 600 s/],
    ['copies the same data again', [copying(9, 5), copying(1, 6), copying(9, 7)], /gave up .* 60 s .* a snapshot: 9 B/],
  ])('gives up if the new member %s', async (_, steps, message) => {
    const result = await waitSlowly(40_000, ...steps, [member('n4')])
    expect(result).toMatchObject({ exitCode: 6, stderr: expect.stringMatching(message) })
  })

  test('omits the reason for a standby if the leader gives none', async () => {
    cluster.script(viewOf([...three, member('n4', { kind: 'learner', role: 'learner', standby: true })]))
    expect((await quorate(['add', 'n4', '--wait'])).stdout.toString()).toBe('n4 is a standby\n')
  })

  test('for a replacement returns only after the lost member has left, and the stores could be listed', async () => {
    const fresh = (facts: object): object => member('n3', { id: 'f'.repeat(16), ...facts })
    const before = [member('n1'), member('n2'), member('n3', LOST)]
    const during = [...before, fresh({ kind: 'learner', standby: true, waitsFor: 'it waits' })]
    cluster.script(viewOf(before), done(3, 0), viewOf(before))
    const after = viewOf([member('n1'), member('n2'), fresh({})])
    const noStores = json(200, { self: { name: 'main', offset: 0 }, current: true, machines: [], stores: [] })
    const { stdout, exitCode } = await waitThrough(
      ['replace', 'n3', '--timeout', '2s'],
      [
        [/waiting for n3 to join/, viewOf(during)],
        [
          /n3, which has joined: it waits/,
          (seen, ...rest) => (seen.url === '/v1/cluster' ? after : reset)(seen, ...rest),
        ],
        [/waiting for a majority of main/, noStores],
      ],
    )
    expect(exitCode).toBe(0)
    expect(stdout.toString()).toMatch(/^quorate serve .*\nn3 is a voter: 3 voters, 1 more may fail\n$/)
  })

  test('for a replacement fails if the lost member returns', async () => {
    const before = [member('n1'), member('n2'), member('n3', LOST)]
    cluster.script(viewOf(before), done(3, 0), viewOf(before))
    const { stderr, exitCode } = await waitThrough(['replace', 'n3'], [[/waiting for n3 to join/, viewOf(three)]])
    expect([exitCode, stderr]).toEqual([1, expect.stringContaining('n3 is reachable again, so it was not replaced')])
  })

  test('can be interrupted', async () => {
    const stop: (() => void)[] = []
    const running = quorate(['add', 'n4', '--wait'], {
      isTTY: true,
      onReady: (interrupt) => stop.push(interrupt),
      onStderr: (text) => text.includes('waiting for n4 to join') && stop[0]!(),
    })
    expect(await running).toMatchObject({ exitCode: 130 })
  })
})

const zoned = (zones: string, changes = {}) =>
  inZones(zones).map(({ name, zone }) => member(name, { zone, ...changes[name] }))

describe('with zones', () => {
  const STANDBY = { kind: 'learner', role: 'learner', standby: true }

  test.each([
    ['aabbc', 'the voters survive the loss of any one zone'],
    ['aaa', 'the loss of zone a would stop the cluster'],
    ['aabb', 'the loss of zone a or b would stop the cluster'],
    ['ab?', 'the loss of a zone may stop the cluster, because no zone is known for n3'],
    ['aa?', 'the loss of zone a would stop the cluster; no zone is known for n3'],
    ['abcd?', 'the voters survive the loss of any one zone; no zone is known for n5'],
  ])('member list judges %s', async (zones, verdict) => {
    cluster.script(viewOf(zoned(zones)))
    const [, line, , head, first] = String((await quorate(['list'])).stdout).split('\n')
    expect([line, head, first]).toEqual([
      verdict,
      expect.stringMatching(/^NAME +ZONE +ROLE/),
      expect.stringMatching(/^n1 +a +leader/),
    ])
  })

  test.each([{ reachable: false }, { behind: true }])('member list qualifies its verdict for %j', async (fault) => {
    cluster.script(viewOf(zoned('abc', { n3: fault })))
    expect(String((await quorate(['list'])).stdout)).toContain('once all voters are healthy, they survive')
  })

  test('a standby does not count as a voter', async () => {
    cluster.script(viewOf(zoned('aabc', { n4: STANDBY })))
    expect(String((await quorate(['list'])).stdout)).toContain('the loss of zone a would stop the cluster\n')
  })

  test('a removal warns only if the remaining voters are unsafe', async () => {
    cluster.script(viewOf(zoned('aabbc')), done(3, 1))
    expect((await quorate(['remove', 'n1', 'n3'])).stderr).toBe('')
    cluster.script(viewOf(zoned('aabbc')), done(3, 1))
    const { stderr, exitCode } = await quorate(['remove', 'n4', 'n5', '--json'])
    expect([exitCode, JSON.parse(stderr).warning]).toEqual([0, expect.stringContaining('zone a would stop main')])
  })

  test('a change succeeds even if the members cannot be read afterwards', async () => {
    cluster.script(viewOf(zoned('aabbc')), done(4, 1), problem('PERMISSION_DENIED'))
    expect(await quorate(['demote', 'n5'])).toMatchObject({ exitCode: 0, stderr: '' })
  })

  test('the command for a new member has a placeholder for its zone', async () => {
    cluster.script(viewOf(zoned('abc')))
    const { stdout, stderr } = await quorate(['add', 'n4'])
    expect([String(stdout), stderr]).toEqual([
      expect.stringMatching(/--zone ['"]<ZONE>/),
      expect.stringContaining('replace <ZONE> with the zone of n4'),
    ])
  })

  test('a replacement is expected in the zone of the lost member', async () => {
    const view = viewOf(zoned('abc', { n3: LOST }))
    cluster.script(view, done(3, 0), view, problem('CONFLICT'))
    const { stdout, stderr } = await quorate(['replace', 'n3'])
    expect(String(stdout)).toContain('--zone c')
    expect(stderr).not.toContain('warning')
  })

  test('a replacement by a standby in the wrong zone causes a warning', async () => {
    const view = viewOf(zoned('abca', { n3: LOST, n4: STANDBY }))
    cluster.script(view, done(3, 0), view, problem('CONFLICT'))
    expect(await quorate(['replace', 'n3', '--by', 'n4'])).toMatchObject({
      exitCode: 0,
      stderr: expect.stringContaining('warning: the loss of zone a would stop main'),
    })
  })
})
