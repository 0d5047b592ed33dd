// Finds the test files that can reach a source file, and ranks them by how likely they are to test it.
import { posix } from 'node:path'
import { digest } from './digest.ts'

export interface TestFile {
  readonly path: string
  /** Changes with the file, with everything that it imports, and with the data files below its directory. */
  readonly version: string
  /** The length of the shortest chain of imports to each file that it can load. */
  readonly distances: ReadonlyMap<string, number>
  /** All its tests run, in a new process. That shows effects on cached values and on later tests. */
  readonly isWhole?: boolean
}

/** These run the built program, or inspect the repository, so no mutant affects them. */
const UNAFFECTED = /^test\/(?:conventions|scripts|system\/(?:cluster|compatibility|mutation))\/|\.weekly\./
const SLOW = /^test\/(?:system\/(?!secrets)|raft\/exploration|storage\/aging)|\.slow\./

export const canCatchMutants = (path: string): boolean => /^test\/.*\.test\.ts$/.test(path) && !UNAFFECTED.test(path)
export const isSlow = (path: string): boolean => SLOW.test(path) && !path.includes('.quick.')

function importsOf(path: string, text: string): string[] {
  const code = text.replaceAll(/^(?:import|export) type (?:\{[^}]*\}|[\w* ]+) from .*/gm, '')
  const targets = [...code.matchAll(/\b(?:from|import)[\s(]+'(\.[^']+)'/g)].map(([, target]) => target!)
  return targets.map((target) => posix.join(path, '..', target.replace(/\.js$/, '.ts')))
}

/** `texts` has the content of every file in the checkout that a test may use. */
export function describeTests(paths: readonly string[], texts: ReadonlyMap<string, string>): TestFile[] {
  const imports = new Map([...texts].map(([path, text]) => [path, importsOf(path, text)]))
  const versions = new Map([...texts].map(([path, text]) => [path, digest(text)]))
  const dataFiles = [...texts.keys()].filter((path) => !/\.(?:ts|md)$/.test(path))
  return paths.map((path) => {
    const distances = new Map([[path, 0]])
    // Iterating a Map also visits entries that are added during the loop.
    for (const [file, distance] of distances)
      for (const target of imports.get(file) ?? []) if (!distances.has(target)) distances.set(target, distance + 1)
    const inputs = [...distances.keys(), ...dataFiles.filter((file) => file.startsWith(`${posix.dirname(path)}/`))]
    return { path, distances, version: digest(path, ...inputs.map((file) => versions.get(file))) }
  })
}

const WHOLE_FILES = 3
const wholes = new WeakMap<TestFile, TestFile>()

/** Ends the list with whole runs of the nearest files, which confirm a survivor. */
export function withWholeRuns(nearest: readonly TestFile[]): TestFile[] {
  const first = nearest.slice(0, WHOLE_FILES)
  for (const test of first) if (!wholes.has(test)) wholes.set(test, { ...test, isWhole: true })
  return [...nearest, ...first.map((test) => wholes.get(test)!)]
}

/** The first four letters of each word, so that `sessions` matches `session`. */
const stemsOf = (path: string): Set<string> =>
  new Set(
    path
      .split('.')[0]!
      .split(/[/-]/)
      .slice(1)
      .map((word) => word.slice(0, 4)),
  )

/** Prefers tests of the same module, with similar names, with short chains of imports, and with recent changes. */
export function nearestFirst(source: string, tests: readonly TestFile[], changed: ReadonlySet<string>): TestFile[] {
  const stems = stemsOf(source)
  const nearnessOf = ({ path, distances }: TestFile): number =>
    (path.split('/')[1] === source.split('/')[1] ? 1 : 0) +
    [...stemsOf(path)].filter((stem) => stems.has(stem)).length +
    2 / distances.get(source)! +
    (changed.has(path) ? 2 : 0)
  return tests.filter(({ distances }) => distances.has(source)).sort((a, b) => nearnessOf(b) - nearnessOf(a))
}
