// Requests of operators that a node passes on to the leader.
import { expect, it } from 'vitest'
import { ControlPlane } from '../../src/node/cluster/control-plane.ts'

const order = { action: 'demote', names: ['n1'] }

/** Of a node that takes another one for the leader. */
function follower(control) {
  const transport = { control, hello: () => undefined }
  return new ControlPlane(
    {},
    { transport, clock: { now: () => 0 } },
    { raft: { isLeader: false, leaderId: 'leader' } },
    { integrity: {} },
  )
}

it('an order about members has an unknown outcome when the leader does not answer, also if that was the next leader', async () => {
  const former = follower(() => Promise.reject(new Error('the connection broke')))
  await expect(former.changeMembers(order, 200)).rejects.toMatchObject({ outcome: 'unknown' })
  const asking = follower((_to, kind, body) => former.answer({}, kind, body))
  await expect(asking.changeMembers(order, 200)).rejects.toMatchObject({ outcome: 'unknown' })
})
