// `doctor` and the leadership policy in a cluster that runs this release and the last one.
import { expect, it, onTestFinished } from 'vitest'
import { run } from '../../cli/data-harness.ts'
import { directoryWith } from '../../mapreduce/temp-directory.ts'
import { RealCluster, until } from '../../support/real-cluster.ts'
import { LAST_RELEASE, run as execute, unpackRelease } from '../../support/releases.ts'

/** n1 and n2 run this release, and n3 the last one. */
async function start(flagsOf) {
  const cluster = await RealCluster.create()
  onTestFinished(() => cluster.close())
  cluster.node('n3').bin = await unpackRelease(LAST_RELEASE, directoryWith())
  await Promise.all(cluster.nodes.map((node) => node.start(flagsOf(node.name)).ready()))
  return cluster
}

const quorate = (node, ...args) => run([...args, '--endpoints', node.url, '--timeout', '30s'])
const lead = (node) =>
  until(`${node.name} leads`, async () => (await quorate(node, 'transfer-leader', node.name)).exitCode === 0)
const textsOf = (stdout) => JSON.parse(String(stdout)).map(({ what, why }) => `${what}: ${why}`)

it('doctor of either release examines all members, whichever node leads or is the endpoint', async () => {
  const cluster = await start((name) => ['--zone', name, '--leader-zones', 'elsewhere'])
  const [current, , last] = cluster.nodes
  // Its exit code depends on the load of the machine.
  const lastDoctor = ({ url }) =>
    execute(process.execPath, [last.bin, 'doctor', '--json', '--endpoints', url]).catch((result) => result)
  for (const leader of [current, last]) {
    await lead(leader)
    for (const endpoint of [current, last]) {
      const findings = textsOf((await quorate(endpoint, 'doctor', '--json')).stdout)
      expect(findings).toContain(
        `the leader ${leader.name} is not in the preferred zone elsewhere: zone elsewhere has no voter`,
      )
      for (const texts of [findings, textsOf((await lastDoctor(endpoint)).stdout)]) {
        // Only the metrics show this.
        expect(texts).toContainEqual(expect.stringContaining('no backups are scheduled'))
        expect(texts.filter((text) => /examined|did not|were rejected|not respond/.test(text))).toEqual([])
      }
    }
  }
}, 180_000)

it.each([
  ['n1', 'n3'],
  ['n3', 'n1'],
])(
  'the leader %s hands over to %s in the preferred zone',
  async (from, to) => {
    const cluster = await start((name) => ['--zone', name, '--leader-zones', to])
    // On a busy machine, an election can replace the leader before doctor has looked.
    const findings = async () => {
      await lead(cluster.node(from))
      return textsOf((await quorate(cluster.node('n2'), 'doctor', '--json')).stdout)
    }
    await expect
      .poll(findings, { timeout: 60_000 })
      .toContainEqual(expect.stringContaining(`the leader ${from} is not in the preferred zone ${to}: ${to} `))
    const message = 'transferring leadership to a member in a preferred zone'
    await expect
      .poll(() => cluster.nodes.some(({ output }) => output.includes(message)), { timeout: 150_000 })
      .toBe(true)
    await until(`${to} leads`, async () => (await cluster.leader()).name === to)
  },
  240_000,
)
