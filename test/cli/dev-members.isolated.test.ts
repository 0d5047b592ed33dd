// Tests which nodes `quorate dev` contacts when it changes the membership.
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { changeMembers } from '../../src/cli/dev/dev-members.ts'
import { nodeFileSystem } from '../../src/storage/node-file-system.ts'
import { testCluster } from '../../src/testing/index.ts'
import { json, ScriptedCluster } from '../support/scripted-node.ts'

it('contacts the leaving nodes while their replacements join, and the replacements afterwards', async () => {
  await using cluster = await ScriptedCluster.start(['n1', 'n2'])
  await using model = await testCluster({ nodes: 1 })
  const status = await model.client().cluster()
  const member = (name, kind) => ({ ...status.members[0], name, kind, reachable: true, lagEntries: 0 })
  const dataDir = await mkdtemp(join(tmpdir(), 'quorate-dev-members-'))
  await nodeFileSystem.makeDirectory(join(dataDir, 'n2'))
  const [n1, n2] = cluster.nodes.map(({ name, url }) => ({ name, url, membership: name === 'n1' ? 'joins' : 'leaves' }))
  const running = new Set(['n2'])
  const tokens = new Set()
  vi.stubEnv('QUORATE_TOKEN', 'of-an-administrator')
  onTestFinished(() => void vi.unstubAllEnvs())
  const removal = await model.client().removeMembers(['n2'])
  cluster.script((request, response, socket) => {
    tokens.add(request.headers.authorization)
    if (request.method === 'DELETE') running.delete('n2')
    const members = [member('n2', 'voter'), ...(running.has('n1') ? [member('n1', 'learner')] : [])]
    json(200, request.method === 'GET' ? { ...status, members } : removal)(request, response, socket)
  })
  const changes = await changeMembers({
    nodes: [n1, n2],
    dataDir,
    supervisor: {
      start: (nodes) => nodes.forEach(({ name }) => running.add(name)),
      isActive: (name) => running.has(name),
    },
    signal: AbortSignal.timeout(30_000),
    onWait: (reason) => expect.fail(reason),
  })
  expect(changes).toEqual([expect.stringMatching(/^n1 joined/), expect.stringMatching(/^n2 left/)])
  expect(cluster.requests.map(({ node, method }) => `${method} ${node}`)).toEqual(['GET n2', 'GET n2', 'DELETE n1'])
  expect([...tokens]).toEqual(['Bearer of-an-administrator'])
  await rm(dataDir, { recursive: true })
})
