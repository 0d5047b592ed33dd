// Checks claims.json against the tests: each statement names an existing test, and each test in this directory has a
// statement.
import { readdirSync, readFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'

const directory = new URL('./', import.meta.url)
const read = (path: string): string => readFileSync(new URL(path, directory), 'utf8')

const claims = JSON.parse(read('claims.json')) as Record<string, Record<string, string>>
const rows = Object.values(claims)
  .flatMap((section) => Object.values(section))
  .map((place) => {
    const [file, ...title] = place.split(': ')
    return { file: file!, title: title.join(': ') }
  })
const files = readdirSync(directory).filter((name) => name.endsWith('.test.ts') && name !== 'claims.test.ts')

describe('the statements of the thesis', () => {
  test('name tests that exist', () => {
    expect(rows.length).toBeGreaterThan(100)
    expect(rows.filter(({ title, file }) => !read(file).includes(title))).toEqual([])
  })

  test.each(files)('cover every test in %s', (file) => {
    const listed = new Set(rows.filter((row) => row.file === file).map(({ title }) => title))
    const titles = [
      ...read(file).matchAll(/(?:^ +(?:test|\]\))\(|^ +test\.each.*\)\(|^ {4})'(?<title>.+)',(?: |$)/gm),
    ].map(({ groups }) => groups?.['title'] ?? '')
    expect(titles.length).toBeGreaterThan(5)
    expect(titles.filter((title) => title !== '%s' && !listed.has(title))).toEqual([])
  })
})
