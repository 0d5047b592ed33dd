// Style as a test: who imports whom, banned words, budgets, dead files, links. One test a rule.
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, test } from 'vitest'
import { checkFirstComment, checkFunctionLength } from './rules/file-shape.ts'
import { checkDeadFiles } from './rules/dead-files.ts'
import { checkImports } from './rules/imports.ts'
import { checkLinks } from './rules/links.ts'
import { checkFolders, checkManual } from './rules/indexes.ts'
import { checkLayers } from './rules/layers.ts'
import { describeViolation, findFiles, readSources } from './rules/source.ts'
import type { Violation } from './rules/source.ts'
import { checkBannedWords, checkSkippedTests, checkUnfinishedMarkers } from './rules/words.ts'

const root = fileURLToPath(new URL('../..', import.meta.url))
const sources = readSources(root)
const pages = findFiles(root, /\.md$/).map((path) => ({ path, text: readFileSync(join(root, path), 'utf8') }))

/** A failure begins with the remedy, and lists file:line: rule. */
const expectNone = (violations: readonly Violation[], remedy: string): void => {
  expect(violations.map(describeViolation).join('\n'), remedy).toBe('')
}

describe('the project', () => {
  test('has sources to check', () => {
    expect(sources.length).toBeGreaterThan(20)
  })

  test('imports only what the table allows', () =>
    expectNone(
      checkImports(sources),
      'Import from a layer below, or take it through a port: test/conventions/rules/imports.ts',
    ))
  test('imports rooms in their order', () =>
    expectNone(
      checkLayers(sources),
      'Import from a room before this one, or move the code: test/conventions/rules/layers.ts',
    ))
  test('uses no banned word', () =>
    expectNone(
      checkBannedWords(sources),
      'Use a port, or what the reason in brackets says: test/conventions/rules/words.ts',
    ))
  test('has no loose ends', () =>
    expectNone(
      checkUnfinishedMarkers([...sources, ...pages]),
      'Finish it, or assert with a reason that it cannot happen',
    ))
  test('leaves out no test without a reason', () =>
    expectNone(checkSkippedTests(sources), 'Remove .only; say in a comment on the line before why a test is left out'))
  test('keeps functions short', () =>
    expectNone(
      checkFunctionLength(sources),
      'Make a step of the function a function of its own, named after its result',
    ))
  test('says in each file first what it is for', () =>
    expectNone(checkFirstComment(sources), 'Begin the file with a comment that says what it is for'))
  test('has no dead files', () =>
    expectNone(checkDeadFiles(sources), 'Import the file where it is needed, move it to test/, or delete it'))
  test('has no broken links', () =>
    expectNone(
      checkLinks(pages, (path) => existsSync(join(root, path))),
      'Write the path from the folder of the page to a file that exists',
    ))
  test('has every page of the manual once in the table of the README', () =>
    expectNone(
      checkManual(pages),
      'Give the page one link in the table of README.md, in a row of its own or of its topic',
    ))
  test('has every folder of src in the table of the architecture, and every room in that of its folder', () =>
    expectNone(checkFolders(sources, pages), 'Say in a row of that table what the folder is for'))
})
