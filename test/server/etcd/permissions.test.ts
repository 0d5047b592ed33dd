// Authorization of every etcd method, with every kind of grant, over gRPC and through the gateway.
import { beforeAll, expect, it } from 'vitest'
import { Client } from '../../../src/client/index.ts'
import { toJson } from '../../../src/server/etcd/json.ts'
import { METHODS } from '../../../src/server/etcd/methods.ts'
import { CODE } from '../../../src/server/etcd/status.ts'
import { ADMIN, isAllowed, onPrefix, RANGES, READ, ROLES, WRITE } from '../../support/permissions.ts'
import { bytes, openNode } from './harness.ts'

let node
let admin
let grpc
let member
const tokens = {}

async function setRole(name, role) {
  await admin.auth.change({ roles: { [name]: role }, all: true, accounts: { [name]: { roles: [name] } } })
  tokens[name] ??= (await admin.auth.createToken(name)).token
}

beforeAll(async () => {
  node = await openNode()
  const options = { endpoints: `http://127.0.0.1:${node.port}`, timeoutMs: 60_000 }
  await using anonymous = new Client(options)
  tokens.admin = (await anonymous.auth.init()).token
  admin = new Client({ ...options, token: tokens.admin })
  await admin.auth.change({ mode: 'enforce' })
  member = (await admin.status()).id
  grpc = node.open()
  await grpc.call('Lease/LeaseGrant', { ID: LEASE, TTL: 3_600 }, { token: tokens.admin })
  return () => admin.close()
})

/** The administrator owns this lease. */
const LEASE = '00000000000000aa'
const key = bytes('web/a')
const leader = { key, rev: 1 }
const QUEUE = [onPrefix('read', 'web/x/'), onPrefix('write', 'web/x/')]
const PUBLIC = 'public'
const UNIMPLEMENTED = `Cluster/MemberAdd Cluster/MemberUpdate Maintenance/Snapshot Maintenance/Downgrade Auth/AuthEnable
  Auth/AuthDisable Auth/UserAdd Auth/UserDelete Auth/UserChangePassword Auth/UserGrantRole Auth/UserRevokeRole
  Auth/RoleAdd Auth/RoleDelete Auth/RoleGrantPermission Auth/RoleRevokePermission`.split(/\s+/)

function callsOnRange({ from, to }) {
  const range = { key: bytes(from), range_end: bytes(to ?? '\0') }
  const [read, write] = ['read', 'write'].map((allow) => ({ allow, from, to }))
  return [
    ['KV/Range', range, [read]],
    ['KV/Range', { ...range, count_only: true, serializable: true }, [read]],
    ['KV/RangeStream', range, [read]],
    ['Watch/Watch', { create_request: range }, [read]],
    ['KV/Txn', { compare: [range] }, [read]],
    ['KV/Txn', { failure: [{ request_range: range }] }, [read]],
    ['KV/DeleteRange', range, [write]],
    ['KV/DeleteRange', { ...range, prev_kv: true }, [read, write]],
  ]
}

const calls = (): [name: string, request: object, needs: unknown][] => [
  ...RANGES.flatMap(callsOnRange),
  ['KV/Range', { key }, [READ]],
  ['KV/Put', { key }, [WRITE]],
  ['KV/Put', { key, prev_kv: true }, [READ, WRITE]],
  ['KV/Txn', { success: [{ request_txn: { failure: [{ request_put: { key } }] } }] }, [WRITE]],
  ['KV/Compact', { revision: 1 }, [ADMIN]],
  ['Lease/LeaseGrant', { TTL: 60 }, []],
  ['Lease/LeaseLeases', {}, []],
  ['Lease/LeaseTimeToLive', { ID: LEASE }, []],
  ['Lease/LeaseKeepAlive', { ID: LEASE }, [ADMIN]],
  ['Lease/LeaseRevoke', { ID: LEASE }, [ADMIN]],
  ['v3lockpb.Lock/Lock', { name: bytes('web/x') }, QUEUE],
  ['v3lockpb.Lock/Unlock', { key }, [WRITE]],
  ['v3electionpb.Election/Campaign', { name: bytes('web/x') }, QUEUE],
  ['v3electionpb.Election/Leader', { name: bytes('web') }, [onPrefix('read', 'web/')]],
  ['v3electionpb.Election/Observe', { name: bytes('web') }, [onPrefix('read', 'web/')]],
  ['v3electionpb.Election/Proclaim', { leader }, [READ, WRITE]],
  ['v3electionpb.Election/Resign', { leader }, [READ, WRITE]],
  ['Cluster/MemberRemove', { ID: member }, [ADMIN]],
  ['Cluster/MemberPromote', { ID: member }, [ADMIN]],
  ['Maintenance/MoveLeader', { targetID: member }, [ADMIN]],
  ['Maintenance/Hash', {}, []],
  ['Maintenance/HashKV', {}, []],
  ...['UserList', 'UserGet', 'RoleList', 'RoleGet'].map((name) => [`Auth/${name}`, {}, [ADMIN]]),
  ...['Authenticate', 'AuthStatus'].map((name) => [`Auth/${name}`, {}, PUBLIC]),
  ...['Status', 'Alarm', 'Defragment'].map((name) => [`Maintenance/${name}`, {}, PUBLIC]),
  ...['Check', 'Watch'].map((name) => [`grpc.health.v1.Health/${name}`, {}, PUBLIC]),
  ['Cluster/MemberList', {}, PUBLIC],
]

const pathOf = (name) => (name.includes('.') ? `/${name}` : `/etcdserverpb.${name}`)

/** Resolves with the text of the first response or of the error. */
async function overGrpc(name, request, token) {
  const call = grpc.stream(name, token && { token })
  call.send(request)
  call.end()
  const first = await Promise.race([call.next(), call.result])
  call.stream.close()
  return JSON.stringify(first)
}

async function throughGateway(name, request, token) {
  const method = METHODS.get(pathOf(name))
  const options = { method: 'POST', body: toJson(method.request, request), headers: token && { authorization: token } }
  const reader = (await fetch(`http://127.0.0.1:${node.port}/v3/${method.paths[0]}`, options)).body.getReader()
  const { value } = await reader.read()
  await reader.cancel()
  return Buffer.from(value).toString()
}

async function expectRejections(token, rejection, isRejected) {
  for (const [name, request, needs] of calls())
    for (const send of METHODS.get(pathOf(name)).paths.length > 0 ? [overGrpc, throughGateway] : [overGrpc]) {
      // These calls would otherwise wait for their turn, or for a leader.
      if (needs === QUEUE) await admin.deleteRange({ prefix: 'web/x/' })
      if (name.endsWith('Observe')) await admin.put('web/a', '')
      const text = await send(name, request, token)
      const what = `${name} ${send.name} ${JSON.stringify(needs)}: ${text}`
      expect.soft(text.includes(rejection), what).toBe(needs !== PUBLIC && isRejected(needs))
    }
}

it('every method has a row in the table, or is not implemented', async () => {
  expect(new Set([...calls().map(([name]) => name), ...UNIMPLEMENTED].map(pathOf))).toEqual(new Set(METHODS.keys()))
  for (const name of UNIMPLEMENTED) await expect(grpc.call(name)).rejects.toMatchObject({ code: CODE.unimplemented })
})

it('only public methods work without a token', () => expectRejections(undefined, 'user name is empty', () => true))

it.each(Object.entries(ROLES))('the role %s allows exactly what it grants', async (name, role) => {
  if (role !== undefined) await setRole(name, role)
  await expectRejections(tokens[name], 'permission denied', (needs) => !needs.every((need) => isAllowed(role, need)))
})

it('a denied keep-alive neither revokes its lease nor ends the other renewals of its stream', async () => {
  await setRole('moved', ROLES['all-keys'])
  const client = node.open({ token: tokens.moved })
  const leases = []
  for (const name of ['db/a', 'web/a']) {
    leases.push((await client.call('Lease/LeaseGrant', { TTL: 600 })).ID)
    await client.call('KV/Put', { key: bytes(name), lease: leases.at(-1) })
  }
  await setRole('moved', ROLES['all-of-web'])
  const renewals = client.stream('Lease/LeaseKeepAlive')
  for (const ID of leases) renewals.send({ ID })
  renewals.end()
  expect(await renewals.result).toMatchObject({ code: 0 })
  expect(renewals.heard.map(({ TTL }) => TTL)).toEqual([0, 600])
  expect(await admin.get('db/a')).toBeDefined()
})
