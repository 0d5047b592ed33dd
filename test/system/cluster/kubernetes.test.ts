// Runs docs/kubernetes.yaml with a process per pod. Each gets the environment of the manifest and the image, and DNS
// names are mapped to local ports.
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { BIN, RealNode, claimBlock, until } from '../../support/real-cluster.ts'
import { run } from '../../support/releases.ts'

let folder
let firstPort
let manifest
const pods = []
beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-kubernetes-'))
  firstPort = (await claimBlock()) + 1
  manifest = await readFile('docs/kubernetes.yaml', 'utf8')
})
afterAll(async () => {
  await Promise.all(pods.map((pod) => pod.stop()))
  await rm(folder, { recursive: true, force: true })
})

const addressOf = (ordinal, port) => `127.0.0.1:${firstPort + 10 * Number(ordinal) + Number(port)}`

function environmentOf(name) {
  const given = [...manifest.matchAll(/- name: (QUORATE_\w+)\n +value: (.+)/g)].map(([, variable, value]) => [
    variable,
    value
      .replaceAll('$(QUORATE_NAME)', name)
      .replace('.$(POD_NAMESPACE).svc', '')
      .replaceAll(/quorate-(\d)\.quorate-nodes:770(\d)/g, (_, ordinal, port) => addressOf(ordinal, port)),
  ])
  const ordinal = name.at(-1)
  return {
    ...Object.fromEntries(given),
    QUORATE_NAME: name,
    QUORATE_PEER_SECRET: 'the secret that the operator created',
    QUORATE_DATA_DIR: join(folder, name),
    QUORATE_LISTEN: addressOf(ordinal, 0),
    QUORATE_PEER_LISTEN: addressOf(ordinal, 1),
  }
}

/** Uses the same template for each pod, as the StatefulSet does. */
function schedule(ordinal) {
  const name = `quorate-${ordinal}`
  const pod = new RealNode(name, `http://${addressOf(ordinal, 0)}`, join(folder, name), [])
  pods[ordinal] = pod
  return pod.start([], environmentOf(name))
}

const voters = async () => {
  const { members } = JSON.parse((await pods[0].http('GET', '/v1/cluster')).text)
  return members.filter(({ kind, reachable }) => kind === 'voter' && reachable).map(({ name }) => name)
}

it('forms a cluster that grows, survives a lost volume, and shrinks', async () => {
  await Promise.all([0, 1, 2].map((ordinal) => schedule(ordinal).ready()))
  expect((await pods[2].http('PUT', '/v1/kv/a', 'kept')).status).toBe(201)
  for (const [, path] of manifest.matchAll(/path: (\/\w+)/g)) expect((await pods[0].http('GET', path)).status).toBe(200)

  await pods[1].stop('SIGTERM')
  await rm(pods[1].dataDir, { recursive: true })
  const [returning, ...added] = [1, 3, 4].map(schedule)
  await Promise.all(added.map((pod) => pod.ready()))
  await until('the pod has a place again', () => returning.output.includes('has joined the cluster'))
  await returning.ready()
  await until('five nodes vote', async () => (await voters()).length === 5)
  expect((await pods[1].http('GET', '/v1/kv/a')).text).toBe('kept')

  const order = [BIN, 'member', 'remove', 'quorate-3', 'quorate-4', '--endpoints', pods[0].url]
  expect((await run(process.execPath, order)).stdout).toContain('3 voters, 1 more may fail')
  for (const ordinal of [3, 4]) expect(await pods[ordinal].exit()).toBe(7)
  expect(await voters()).toEqual(['quorate-0', 'quorate-1', 'quorate-2'])
})
