// Tests how `doctor`, `top` and `support bundle` query members that are not in --endpoints.
import { expect, it, onTestFinished, vi } from 'vitest'
import { Gatherer } from '../../src/cli/doctor/gather.ts'
import { verifyAdvertised } from '../../src/cli/doctor/verify-advertised.ts'
import { Client } from '../../src/client/index.ts'
import { json, ok, ScriptedCluster } from '../support/scripted-node.ts'

const IDENTITY = { name: 'n2', clusterId: '0123456789abcdef' }
const { signal } = new AbortController()

/** Only n1 is an endpoint. The server at the advertised URL of n2 responds with `identity`. */
async function start(identity) {
  const cluster = await ScriptedCluster.start(['n1', 'n2'])
  onTestFinished(() => cluster[Symbol.asyncDispose]())
  vi.stubEnv('QUORATE_TOKEN', 'secret')
  onTestFinished(() => void vi.unstubAllEnvs())
  const [n1, n2] = cluster.nodes
  const endpoints = [n1.url]
  const client = new Client({ endpoints, followAdvertised: false })
  onTestFinished(() => client.close())
  const status = await client.cluster()
  status.members[1].url = n2.url
  const documents = { '/v1/cluster': status, '/version': identity }
  cluster.script((request, ...rest) => {
    const document = documents[request.url.split('?')[0]]
    return (document === undefined ? ok() : json(200, document))(request, ...rest)
  })
  return {
    n2,
    report: async () => (await new Gatherer({ client, endpoints, signal }, { endpoints }).once())[1],
    requests: () =>
      cluster.requests.filter(({ node }) => node === 'n2').map(({ url, headers }) => [url, headers.authorization]),
  }
}

it('queries a member whose report is missing', async () => {
  const { report, requests } = await start(IDENTITY)
  expect(await report()).toMatchObject({ isAdvertised: true, status: { name: 'n2' }, unseen: [] })
  expect(requests().slice(0, 2)).toEqual([
    ['/version', undefined],
    ['/v1/status', 'Bearer secret'],
  ])
})

it.each([
  [{ ...IDENTITY, name: 'n3' }, 'leads to the node n3'],
  [{ ...IDENTITY, clusterId: 'fedcba9876543210' }, 'another cluster'],
  [{}, 'does not identify itself'],
])('sends no token to a server with the identity %j', async (identity, reason) => {
  const { report, requests } = await start(identity)
  expect((await report()).failure).toContain(reason)
  expect(requests()).toEqual([['/version', undefined]])
})

it('reports why a member is unreachable', async () => {
  const { n2, report } = await start(IDENTITY)
  n2.step = (_request, _response, socket) => socket.destroy()
  expect((await report()).failure).toMatch(/^identity failed: /)
})

it('does not use HTTP if all endpoints use HTTPS', async () => {
  const { n2, requests } = await start(IDENTITY)
  const options = { endpoints: [n2.url.replace('http:', 'https:')] }
  await expect(verifyAdvertised(n2.url, [IDENTITY], options, signal)).rejects.toThrow('does not use HTTPS')
  expect(requests()).toEqual([])
})
