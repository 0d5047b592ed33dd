// The simulated network: which faults it may apply to Raft messages, and which it must not apply to requests.
import { describe, expect, it } from 'vitest'
import { Prng } from '../../../src/lib/prng.ts'
import type { ForwardResponse, PeerHandlers } from '../../../src/node/ports.ts'
import type { Message } from '../../../src/raft/index.ts'
import { RaftRules } from './raft-rules.ts'
import { Host } from './host.ts'
import { Links } from './links.ts'
import { Network } from './network.ts'
import { Observer } from './observer.ts'
import type { SimulatedTransport } from './simulated-transport.ts'
import { Situations } from './situations.ts'
import { drawSwarm } from './swarm.ts'
import { World } from './world.ts'

const A = '0000000000000001'
const B = '0000000000000002'

interface End {
  readonly host: Host
  readonly transport: SimulatedTransport
  readonly heard: Message[]
  readonly connections: boolean[]
}

async function connected(onForward: PeerHandlers['onForward']): Promise<{
  world: World
  links: Links
  network: Network
  a: End
  b: End
}> {
  const world = new World()
  const situations = new Situations()
  const members = [
    { id: A, name: 'a', peer: 'a:1' },
    { id: B, name: 'b', peer: 'b:1' },
  ]
  const { network: settings } = drawSwarm(new Prng(1), { isCalm: true })
  const links = new Links(world, new Prng(2), settings)
  links.isQuiet = true
  const observer = new Observer(world, situations, members)
  // Nobody is elected here, so that nobody may send these messages: a world of its own hears of that.
  const conduct = new RaftRules(
    new World(),
    members,
    () => 100,
    (node) => observer.configurationOf(node),
  )
  const network = new Network({ world, links, situations, observer, conduct })
  const ends = await Promise.all(
    members.map(async ({ id, name, peer }, index): Promise<End> => {
      const host = new Host({ world, prng: new Prng(3), index, ratePerMille: 1_000, lateMsMax: 0 })
      const hello = { id, name, boot: 1, incarnation: '', url: '', version: '', clusterVersionMax: 9 }
      const transport = network.transport(host, hello, peer)
      transport.setMembers(members)
      const heard: Message[] = []
      const connections: boolean[] = []
      await transport.start({
        admit: () => undefined,
        onRejected: () => {},
        onMessage: (message) => heard.push(message),
        onForward,
        onControl: (_from, _kind, body) => Promise.resolve(body),
        onSnapshot: () => Promise.resolve(),
        onGone: () => {},
        onConnection: (_peer, isUp) => connections.push(isUp),
      })
      return { host, transport, heard, connections }
    }),
  )
  const [a, b] = ends as [End, End]
  await world.run(100, () => a.connections.length > 0)
  return { world, links, network, a, b }
}

const COMMANDS = Buffer.from('commands')
const refuse: PeerHandlers['onForward'] = (_from, _number, _commands, response) =>
  response({ kind: 'not-proposed', code: 'NO_LEADER', detail: '' })
const ask = (end: End): ForwardResponse[] => {
  const responses: ForwardResponse[] = []
  end.transport.forward(B, 1, COMMANDS, (response) => responses.push(response))
  return responses
}
const heartbeat: Message = { type: 'heartbeat', from: A, to: B, term: 1, commitIndex: 0, readRound: 0, lastIndex: 0 }

describe('a forwarded write', () => {
  it('gets one response', async () => {
    const { world, a } = await connected(refuse)
    const responses = ask(a)
    await world.run(1_000)
    expect(responses).toMatchObject([{ kind: 'not-proposed' }])
  })

  it('is reported as unsent only if there is no connection', async () => {
    const { world, network, a } = await connected(refuse)
    network.breakBetween(A, B)
    await world.run(50, () => a.connections.at(-1) === false)
    const responses = ask(a)
    await world.run(0)
    expect(responses).toEqual([{ kind: 'unsent' }])
  })

  it('is reported as lost when the connection breaks, although it may have arrived', async () => {
    let arrivals = 0
    const { world, network, a } = await connected(() => void arrivals++)
    const responses = ask(a)
    await world.run(1_000, () => arrivals > 0)
    network.breakBetween(A, B)
    await world.run(1_000)
    expect(responses).toEqual([{ kind: 'lost' }])
    expect(arrivals).toBe(1)
  })

  it('waits during a partition, and is lost if the partition lasts', async () => {
    let arrivals = 0
    const { world, links, network, a } = await connected(() => void arrivals++)
    links.cut(A, B)
    network.suspect(A, B)
    const responses = ask(a)
    await world.run(1_000)
    expect(responses).toEqual([])
    await world.run(3_000)
    expect(responses).toEqual([{ kind: 'lost' }])
    expect(arrivals).toBe(0)
  })
})

describe('a message', () => {
  it('arrives, unless the link is cut', async () => {
    const { world, links, a, b } = await connected(refuse)
    a.transport.send([heartbeat])
    await world.run(100)
    expect(b.heard).toHaveLength(1)
    links.cut(A, B)
    a.transport.send([heartbeat])
    await world.run(500)
    links.mend(A, B)
    await world.run(500)
    expect(b.heard).toHaveLength(1)
  })

  it('does not reach its recipient after a restart', async () => {
    const { world, network, a, b } = await connected(refuse)
    a.transport.send([heartbeat])
    b.host.kill()
    network.leave(b.transport, false)
    await world.run(500)
    expect(b.heard).toHaveLength(0)
    expect(a.connections).toEqual([true, false])
  })
})

describe('a process', () => {
  it('can send only to members in its configuration', async () => {
    const { world, a } = await connected(refuse)
    expect(a.transport.hello(B)).toMatchObject({ name: 'b' })
    a.transport.setMembers([])
    await world.run(500)
    expect(a.transport.hello(B)).toBe(undefined)
    expect(ask(a)).toEqual([])
    a.transport.setMembers([{ id: B, name: 'b', peer: 'b:1' }])
    await world.run(500)
    expect(a.connections).toEqual([true, false, true])
  })

  it('does not reach a member at the address of another one', async () => {
    const { world, network, a } = await connected(refuse)
    a.transport.setMembers([{ id: B, name: 'b', peer: 'a:1' }])
    network.breakBetween(A, B)
    await world.run(500)
    expect(a.transport.hello(B)).toBe(undefined)
  })

  it('sends a discovery request to the process at an address, and to no other', async () => {
    const { world, a } = await connected(refuse)
    const response = a.transport.introduce('b:1', { name: 'a' }, 1_000)
    const rejection = a.transport.introduce('c:1', { name: 'a' }, 1_000)
    await expect(rejection).rejects.toThrow('c:1: connection refused')
    await world.run(500)
    await expect(response).resolves.toEqual({ name: 'a' })
  })
})
