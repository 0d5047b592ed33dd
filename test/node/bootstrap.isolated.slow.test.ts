// What a node with an empty data directory does after a running cluster has reported the status of its name.
import { randomBytes } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pino from 'pino'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { checkNoEarlierBackups } from '../../src/backup/schedule/bootstrap-guard.ts'
import { findJoinTarget } from '../../src/server/bootstrap.ts'
import { loadConfig, tokenMark } from '../../src/server/config/index.ts'
import { refusedEndpoint } from '../support/scripted-node.ts'
import { CLUSTER, realClock, TestCluster } from '../transport/support/network.ts'

vi.mock('../../src/backup/schedule/bootstrap-guard.ts')

let folder
let cluster
let member

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-arrival-'))
  cluster = await TestCluster.open(1)
  member = await cluster.start(1)
})

afterAll(async () => {
  await cluster.close()
  await rm(folder, { recursive: true })
})

function arrive(whenLost, place) {
  const { members } = cluster
  const introduction = { clusterId: CLUSTER, id: member.id, name: 'n1', isFormed: true, isPresent: false, members }
  member.handlers.onControl = async () => ({ ...introduction, place })
  const flags = { name: 'n2', 'data-dir': join(folder, 'n2'), join: members[0].peer, 'when-lost': whenLost }
  const { config } = loadConfig({ flags, env: {} })
  return findJoinTarget(config, pino({ level: 'silent' }), { clock: realClock, random: randomBytes, version: '0.1.0' })
}

// The designated replacement may have joined and been lost too before this node asks to join.
it.each(['free', 'awaited', 'taken'])(
  'with --when-lost rejoin it replaces a lost member without a request, also if its name was %s',
  async (place) => {
    expect(await arrive('rejoin', place)).toMatchObject({ clusterId: CLUSTER, isRejoining: true })
  },
)

it('with --when-lost stop it joins if it is awaited, and waits for a new request if the name is taken', async () => {
  expect(await arrive('stop', 'awaited')).toMatchObject({ clusterId: CLUSTER, isRejoining: false })
  await expect(arrive('stop', 'taken')).rejects.toMatchObject({ code: 'LOST_DATA' })
})

const founders = () => `n1=${cluster.members[0].peer},n2=127.0.0.1:7702,n3=127.0.0.1:7703`

it.each([
  ['joins the cluster with its token', { 'cluster-token': 'mine' }, 'mine', true],
  ['does not join one with another token', { 'cluster-token': 'theirs' }, 'mine', false],
  ['does not join one that has a token, when it is to found one without', {}, 'mine', false],
  ['joins a member of release 0.2.0, which tells nothing of its token', { 'cluster-token': 'mine' }, undefined, true],
])('an initial member %s', async (_, settings, token, joins) => {
  const { members } = cluster
  const introduction = { clusterId: CLUSTER, id: member.id, name: 'n1', isFormed: true, isPresent: false, members }
  const mark = token === undefined ? {} : { tokenMark: tokenMark(token) }
  member.handlers.onControl = async () => ({ ...introduction, place: 'free', ...mark })
  const flags = { name: 'n2', 'data-dir': join(folder, 'founder'), 'initial-cluster': founders(), ...settings }
  const network = { clock: realClock, random: randomBytes, version: '0.1.0' }
  const destination = await findJoinTarget(loadConfig({ flags, env: {} }).config, pino({ level: 'silent' }), network)
  expect(destination?.clusterId).toBe(joins ? CLUSTER : undefined)
})

it('reports for each address why there is no cluster to join yet', async () => {
  const { members } = cluster
  const nobody = new URL(await refusedEndpoint()).host
  const said = []
  const logger = pino({ level: 'warn' }, { write: (line) => void said.push(JSON.parse(line).msg) })
  const introduction = { clusterId: CLUSTER, id: member.id, name: 'n1', isPresent: false, members, place: 'free' }
  member.handlers.onControl = async () => ({ ...introduction, isFormed: said.length > 0 })
  const flags = { name: 'n2', 'data-dir': join(folder, 'waiting'), join: `${members[0].peer},${nobody}` }
  const { config } = loadConfig({ flags, env: {} })
  await findJoinTarget(config, logger, { clock: realClock, random: randomBytes, version: '0.1.0' })
  expect(said).toEqual([expect.stringContaining(`${members[0].peer}: it is not a member yet`)])
  expect(said[0]).toMatch(new RegExp(`${nobody}: .*refused`, 'i'))
})

it.each([
  ['joins a cluster that missed the first probe', true, { clusterId: CLUSTER }],
  ['fails if the second probe finds no cluster either', false, { code: 'EARLIER_BACKUP' }],
])('an initial member with earlier backups %s', async (_, isFormed, expected) => {
  const { members } = cluster
  const introduction = { clusterId: CLUSTER, id: member.id, name: 'n1', isPresent: false, members, place: 'free' }
  member.handlers.onControl = () => new Promise(() => {})
  vi.mocked(checkNoEarlierBackups).mockImplementationOnce(async () => {
    member.handlers.onControl = async () => ({ ...introduction, isFormed })
    throw Object.assign(new Error('there are earlier backups'), { code: 'EARLIER_BACKUP' })
  })
  const flags = {
    name: 'n2',
    'data-dir': join(folder, 'restored'),
    'initial-cluster': `n1=${members[0].peer},n2=${new URL(await refusedEndpoint()).host}`,
    'backup-to': join(folder, 'backups'),
  }
  const network = { clock: realClock, random: randomBytes, version: '0.1.0' }
  const search = findJoinTarget(loadConfig({ flags, env: {} }).config, pino({ level: 'silent' }), network)
  expect(await search.catch((error) => error)).toMatchObject(expected)
})
