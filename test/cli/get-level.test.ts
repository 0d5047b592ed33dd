// Tests `quorate get --separator` against a real node.
import { afterAll, beforeAll, expect, it } from 'vitest'
import { LOCAL, RealCluster } from '../support/real-cluster.ts'
import { run } from './data-harness.ts'

/** More than one page. Keys alternate with prefixes. */
const LEVEL = Array.from({ length: 1_100 }, (_, at) => `p/${1_000 + at}${at % 2 === 0 ? '' : '/'}`)
let cluster

const quorate = (line, options) =>
  run([...line.split(' '), '--endpoints', cluster.nodes[0].url, '--timeout', '30s'], options)
const listed = async (flags) =>
  (await quorate(`get --prefix p/ --separator / ${flags}`)).stdout.toString().trim().split('\n')

beforeAll(async () => {
  cluster = await RealCluster.start({ nodes: 1, bin: LOCAL })
  const keys = LEVEL.flatMap((name) => (name.endsWith('/') ? [`${name}a`, `${name}b/c`] : [name]))
  await quorate('import -', { stdin: JSON.stringify(keys.map((key) => ({ key, value: 'v' }))) })
})
afterAll(() => cluster.close())

it('lists keys and prefixes in order, across pages', async () => {
  expect(await listed('--keys-only')).toEqual(LEVEL)
  expect(await listed('--keys-only --reverse --limit 1003')).toEqual(LEVEL.toReversed().slice(0, 1_003))
})

it('prints a value only for keys', async () => {
  expect(await listed('--limit 2')).toEqual(['p/1000\tv', 'p/1001/'])
  const lines = await listed('--limit 2 --json')
  expect(lines.map((line) => JSON.parse(line))).toMatchObject([{ key: 'p/1000', value: 'v' }, { prefix: 'p/1001/' }])
})

it('reads every page at an earlier revision', async () => {
  const { revision } = JSON.parse((await quorate('put p/later v --json')).stdout)
  expect(await listed(`--keys-only --revision ${revision - 1}`)).toEqual(LEVEL)
})

it.each(['a --separator /', '--prefix p/ --separator / --count', '--prefix p/ --separator='])(
  'rejects get %s',
  async (words) => {
    expect(await quorate(`get ${words}`)).toMatchObject({ exitCode: 2, stderr: expect.stringContaining('separator') })
  },
)
