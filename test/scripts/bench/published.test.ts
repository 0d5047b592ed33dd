// The published page, chart and README match the committed results, and can be generated from an incomplete run.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { publishedFiles, readResults } from '../../../scripts/bench/publish/files.ts'

const files = publishedFiles(readResults())

test.each(Object.keys(files))('%s matches the results', (path) => {
  const committed = readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8')
  expect(committed, 'run "npx tsx scripts/bench/publish/index.ts"').toBe(files[path])
})

test('a ratio in the README is the one on the page', () => {
  const table = {
    title: '',
    head: ['', 'Quorate', 'etcd, npm client', 'Ratio'],
    rows: [['Put, 64 clients', '1,200 (9 to 1,300)', '800', '1.5']],
  }
  const results = [
    { part: 'workloads', tookSeconds: 1, result: { title: '', tables: [table], notes: [], raw: undefined } },
  ]
  expect(publishedFiles({ ...readResults(), results })['README.md']).toContain(
    '| Put, 64 clients | 1,200 | 800 | 1.5 | not measured |  |',
  )
})

test('a failed or missing part keeps its heading', () => {
  const result = { title: '', tables: [], notes: [], failures: ['it broke'], raw: undefined }
  const page = publishedFiles({ ...readResults(), results: [{ part: 'fleet', tookSeconds: 1, result }] })[
    'docs/internals/benchmarks.md'
  ]
  expect(page).toContain('## A fleet of clients\n\n**This part had failures**')
  expect(page).toContain('## Failover\n\nThis part was not measured.')
})
