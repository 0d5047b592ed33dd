// Keeps the models consistent with the sources, the searches and their README, and tests the judging of Spin's output.
// It does not need Spin: scripts/simulation/check-models.ts runs the searches.
import { readdirSync, readFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { SEARCHES } from './searches.ts'
import { describeSize, findProblem } from './verdict.ts'

const read = (path) => readFileSync(new URL(path, import.meta.url), 'utf8')
const models = readdirSync(new URL('.', import.meta.url))
  .filter((name) => name.endsWith('.pml'))
  .map(read)
  .join('\n')
const captures = (text, pattern) => [...text.matchAll(pattern)].map((match) => match[1])

describe('the models', () => {
  test('name only functions that their source files define', () => {
    const references = captures(models, /^\/\/ Code: (.+)$/gm).flatMap((line) => line.split('; '))
    expect(references.length).toBeGreaterThan(30)
    const missing = references.flatMap((reference) => {
      const [path, ...names] = reference.split(' ')
      const source = read(`../../../src/${path}`)
      const isDefined = (name) =>
        new RegExp(
          `^(?:(?:export )?(?:function|const) |  (?:static async |get )?)${name}(?:\\((?:.*\\{)?$| = \\()`,
          'm',
        ).test(source)
      return names.filter((name) => !isDefined(name)).map((name) => `${path} ${name}`)
    })
    expect(missing, 'Compare the step with the changed code, and correct its "Code:" line').toEqual([])
  })

  test('name the code of every step', () => {
    const named = captures(models, /^\/\/ Code: .+\n(?:.+\n)*?inline (\w+)/gm)
    expect(named).toEqual(captures(models, /^inline (\w+)/gm))
  })

  test('have a variant for every rule and for every search', () => {
    const rules = new Set(captures(models, /(?<!#define )(?:rule|selfWithout)\((?!name\b)(\w+)/g))
    const removed = SEARCHES.flatMap(({ variants }) => Object.keys(variants))
    expect(new Set(removed)).toEqual(rules)
    // A search without a variant could pass because its steps are never enabled.
    expect(SEARCHES.filter(({ variants }) => Object.keys(variants).length === 0)).toEqual([])
  })

  test('have every search and every variant in their README', () => {
    const page = read('README.md')
    for (const { name, variants } of SEARCHES) {
      expect(page).toContain(`| \`${name}\` |`)
      for (const [rule, property] of Object.entries(variants))
        expect(page).toMatch(new RegExp(`\\| \`${rule}\` \\| \`${name}\` \\| \`${property}\` \\|`))
    }
  })
})

describe('the output of a search', () => {
  const complete = `Full statespace search for:
\tassertion violations\t+

State-vector 124 byte, depth reached 61, errors: 0
   840653 states, stored
  228.964\ttotal actual memory usage
`
  const violated = `pan:1: assertion violated ReadIndex (at depth 52)
Warning: Search not completed
${complete.replace('errors: 0', 'errors: 1')}`

  test('is accepted if the model has no counterexample, or a variant has the expected one', () => {
    expect([findProblem(complete), findProblem(violated, 'ReadIndex')]).toEqual([undefined, undefined])
    expect(describeSize(complete)).toBe('840,653 states, 229 MiB')
  })

  test.each([
    ['a counterexample', violated, undefined, 'assertion violated ReadIndex'],
    ['another property', violated, 'ProbeMovesBack', 'but ProbeMovesBack was expected'],
    ['a variant without a counterexample', complete, 'ProbeMovesBack', 'no counterexample'],
    ['the depth limit', `error: max search depth too small\n${complete}`, undefined, 'incomplete'],
    ['the memory limit', `pan: reached -DMEMLIM bound\n${complete}`, undefined, 'incomplete'],
    ['an early end', `Warning: Search not completed\n${complete}`, undefined, 'incomplete'],
    ['bitstate hashing', complete.replace('Full', 'Bit'), undefined, 'not exhaustive'],
    ['hash compaction', complete.replace('Full statespace', 'Hash-Compact 4'), undefined, 'not exhaustive'],
    ['disabled assertions', complete.replace('\t+', '\t- (disabled by -A flag)'), undefined, 'assertions'],
    ['truncated output', complete.slice(0, 60), undefined, 'did not report'],
  ])('is rejected for %s', (_, output, expected, problem) => {
    expect(findProblem(output, expected)).toContain(problem)
  })
})
