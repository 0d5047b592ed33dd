// A restore proceeds only if no former member accepts a connection, and the operator has named exactly all of them.
import { once } from 'node:events'
import { createServer } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { checkMembersDead } from '../../src/restore/lost-members.ts'
import { subsetsOf } from '../support/combinations.ts'

const NAMES = ['n1', 'n12']

/** No server listens on port 1 of the loopback interface. */
async function memberOf(name, isRunning) {
  if (!isRunning) return { name, peer: '127.0.0.1:1' }
  const server = createServer((socket) => socket.destroy())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return { name, peer: `127.0.0.1:${server.address().port}` }
}

it.each(subsetsOf(NAMES).map((running) => [running]))('while %j are running', async (running) => {
  const members = await Promise.all(NAMES.map((name) => memberOf(name, running.includes(name))))
  const listed = (names) =>
    members.flatMap(({ name, peer }) => (names.includes(name) ? `${name} (${peer})` : [])).join(', ')
  for (const dead of subsetsOf([...NAMES, 'n'])) {
    const unnamed = NAMES.filter((name) => !dead.includes(name))
    const problem = [
      dead.includes('n') && '--dead names n,',
      running.length > 0 && `still running: ${listed(running)} can be reached`,
      unnamed.length > 0 && `${listed(unnamed)} of the original cluster cannot be reached`,
    ].find(Boolean)
    const expected = problem ? { code: 'CLUSTER_LIVES', message: expect.stringContaining(problem) } : {}
    const outcome = await checkMembersDead(members, dead).then(
      () => ({}),
      ({ code, message }) => ({ code, message }),
    )
    expect(outcome, dead.join()).toEqual(expected)
  }
})
