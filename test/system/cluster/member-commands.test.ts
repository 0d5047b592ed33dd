// Changes the membership through the CLI, running each printed command verbatim.
import { rm } from 'node:fs/promises'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { run } from '../../cli/data-harness.ts'
import { RealCluster, RealNode, until } from '../../support/real-cluster.ts'

let cluster: RealCluster
const joined: RealNode[] = []

beforeAll(async () => {
  cluster = await RealCluster.start()
  // A new cluster raises its version automatically, shortly after its first election.
  await until('members may change', async () => {
    const { text } = await cluster.nodes[0]!.http('GET', '/v1/cluster')
    return (JSON.parse(text) as { readonly clusterVersion: number }).clusterVersion >= 3
  })
})
afterAll(async () => {
  await Promise.all(joined.map((node) => node.stop()))
  await cluster.close()
})

/** Runs a command that must succeed, and returns its output. */
async function quorate(...args: readonly string[]): Promise<string> {
  const { stdout, stderr, exitCode } = await run([...args, '--endpoints', cluster.urls.join(','), '--timeout', '30s'])
  expect([exitCode, stderr], `quorate ${args.join(' ')}: ${stderr}`).toEqual([0, expect.not.stringContaining('error')])
  return stdout.toString()
}

/** Runs the command that was printed with --json, in the data directory of that member. */
function start(printed: string): RealNode {
  const { name, command } = JSON.parse(printed) as { readonly name: string; readonly command: readonly string[] }
  const args = command.slice(2)
  const dataDir = cluster.node('n1').dataDir.replace(/n1$/, name)
  const node = new RealNode(name, `http://${args[args.indexOf('--listen') + 1]}`, dataDir, args)
  joined.push(node)
  return node.start(['--data-dir', dataDir, '--ballast-size', '0'])
}

it('demotes and promotes a voter', async () => {
  expect(await quorate('member', 'demote', 'n3')).toBe('n3 demoted: 2 voters, no more may fail\n')
  expect(await quorate('member', 'list')).toMatch(/n3 +standby .* it was demoted to a standby\n/)
  expect(await quorate('member', 'promote', 'n3')).toBe('n3 promoted: 3 voters, 1 more may fail\n')
})

it('replaces a member that has lost its disk, and adds another one', async () => {
  await quorate('put', 'greeting', 'hello')
  const [lost] = await cluster.followers()
  await lost!.stop('SIGKILL')
  await rm(lost!.dataDir, { recursive: true })
  await until('the leader misses the member', async () => /start it;/.test(await quorate('member', 'list')))
  const replacement = start(await quorate('member', 'replace', lost!.name, '--json'))
  const fourth = start(await quorate('member', 'add', 'n4', '--json'))
  expect(await quorate('member', 'replace', lost!.name, '--wait')).toMatch(/ is a voter: 3 voters, 1 more may fail\n$/)
  expect(await quorate('member', 'add', 'n4', '--wait')).toMatch(/^n4 is a standby: with 4 voters/)
  for (const node of [replacement, fourth]) {
    await node.ready()
    expect((await node.http('GET', '/v1/kv/greeting?consistency=stale')).text).toBe('hello')
  }
})

it('removes the leader and another member in one change', async () => {
  const { name } = await cluster.leader()
  expect(await quorate('member', 'remove', name, 'n4')).toBe(`${name} and n4 removed: 2 voters, no more may fail\n`)
  const leaving = [joined.find((node) => node.name === name) ?? cluster.node(name), joined.at(-1)!]
  expect(await Promise.all(leaving.map((node) => node.exit()))).toEqual([7, 7])
  await quorate('put', 'greeting', 'bye')
  await expect(quorate('member', 'remove', name, 'n4')).rejects.toThrow('nothing was removed')
})
