// Operator requests that a node forwards to the leader.
import { expect, it } from 'vitest'
import { ControlPlane } from '../../src/node/cluster/control-plane.ts'

const order = { action: 'demote', names: ['n1'] }

/** The control plane of a node that follows another one. */
function follower(control, name = 'n3') {
  const transport = { control, hello: () => undefined }
  return new ControlPlane(
    {},
    { transport, clock: { now: () => 0 } },
    { raft: { isLeader: false, leaderId: 'leader' } },
    { integrity: {}, roster: { self: { id: name, name } } },
  )
}

it('a membership request has an unknown outcome if the leader, or the next leader, does not respond', async () => {
  const former = follower(() => Promise.reject(new Error('the connection broke')))
  await expect(former.changeMembers(order, 200)).rejects.toMatchObject({ outcome: 'unknown' })
  const asking = follower((_to, kind, body) => former.handle({}, kind, body))
  await expect(asking.changeMembers(order, 200)).rejects.toMatchObject({ outcome: 'unknown' })
})

it('a former leader redirects its own removal', async () => {
  const former = follower(async () => ({ ok: { voters: 2 } }), 'n1')
  const request = { order: { ...order, action: 'remove' }, timeoutMs: 200 }
  expect(await former.handle({}, 'members', { ...request, followsRedirect: true })).toEqual({
    ok: { successor: 'leader' },
  })
})
