// The published page, chart and README match the committed results, and can be generated from an incomplete run.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { publishedFiles, readResults } from '../../../scripts/bench/publish/files.ts'

const files = publishedFiles(readResults())

test.each(Object.keys(files))('%s matches the results', (path) => {
  const committed = readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8')
  expect(committed, 'run "npx tsx scripts/bench/publish/index.ts"').toBe(files[path])
})

function readmeOf(part: string, head: string[], row: string[]): string {
  const result = { title: '', tables: [{ title: '', head, rows: [row] }], notes: [], raw: undefined }
  return publishedFiles({ ...readResults(), results: [{ part, tookSeconds: 1, result }] })['README.md']!
}

test.each([
  [['800', '1,100 (9 to 9,000)', '2,000'], '2,000 | ZooKeeper'],
  [['800', '1,100 (9 to 9,000)', ''], '1,100 | NATS KV'],
  [['', '', ''], 'not measured | '],
])('the README compares a rate with the highest median of %j', (others, best) => {
  const head = ['', 'Quorate', 'etcd, npm client', 'NATS KV', 'ZooKeeper']
  expect(readmeOf('workloads', head, ['Put, one caller', '1,200 (9 to 1,300)', ...others])).toContain(
    `| Put, one caller (per second) | 1,200 | ${best} |`,
  )
})

test('the README compares a cost with another store, and not with other settings of Quorate', () => {
  const head = ['', 'Quorate', 'etcd', 'Ratio', 'Quorate, slower heartbeat']
  expect(readmeOf('idle', head, ['Private memory of an idle node, MiB', '49', '10', '4.9', '9'])).toContain(
    '| Private memory of an idle node (MiB) | 49 | 10 | etcd |',
  )
})

test('a failed or missing part keeps its heading', () => {
  const result = { title: '', tables: [], notes: [], failures: ['it broke'], raw: undefined }
  const page = publishedFiles({ ...readResults(), results: [{ part: 'isolation', tookSeconds: 1, result }] })[
    'docs/internals/benchmarks.md'
  ]
  expect(page).toContain('## Isolation\n\n**This part had failures**')
  expect(page).toContain('## Failover\n\nThis part was not measured.')
})
