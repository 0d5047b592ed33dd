// Generates mutants with Stryker's instrumenter, samples them, and compiles them into their source file as switches.
import { Instrumenter, type InstrumentResult } from '@stryker-mutator/instrumenter'
import type { LineRange } from './checkout.ts'
import { digest } from './digest.ts'

type Generated = InstrumentResult['mutants'][number]

export interface Mutant {
  /** Changes with any edit of the file. */
  readonly id: string
  readonly file: string
  /** Lines and columns count from 0. */
  readonly location: Generated['location']
  readonly original: string
  readonly replacement: string
}

/** The fields of Babel's nodes that contain the text of a string or template. */
interface SyntaxNode {
  readonly type: string
  readonly value?: string
  readonly quasis?: readonly { readonly value: { readonly raw: string } }[]
}

/** These replace a whole body, so they belong to a change only if their first line does. */
const BODY_MUTATORS = new Set(['BlockStatement', 'ObjectLiteral', 'ArrayDeclaration', 'ArrowFunction'])

/** A message is a string or template with several words. A placeholder counts as a word. */
function isMessage({ type, value, quasis }: SyntaxNode): boolean {
  const text = type === 'StringLiteral' ? value : quasis?.map((quasi) => quasi.value.raw).join('_')
  return text !== undefined && /\S +\S/.test(text) && /[a-z]{2}/.test(text)
}

const shouldIgnore = (path: object) => (isMessage((path as { node: SyntaxNode }).node) ? 'message' : undefined)

function instrument(name: string, content: string, mutate: true | Mutant['location'][]): Promise<InstrumentResult> {
  const silent = new Proxy({}, { get: () => () => false }) as ConstructorParameters<typeof Instrumenter>[0]
  const options = {
    plugins: null,
    excludedMutations: [],
    ignorers: [{ shouldIgnore }],
    noHeader: true,
    legacyDecorators: false,
  }
  return new Instrumenter(silent).instrument([{ name, content, mutate }], options)
}

const idOf = (version: string, { location, replacement }: Generated): string => digest(version, location, replacement)

export async function mutantsOf(file: string, text: string, ranges: readonly LineRange[]): Promise<Mutant[]> {
  const version = digest(file, text)
  const lineStarts = [0, ...[...text.matchAll(/\n/g)].map(({ index }) => index + 1)]
  const mutants = new Map<string, Mutant>()
  for (const generated of (await instrument(file, text, true)).mutants) {
    const { location, replacement, mutatorName, status } = generated
    const { start, end } = location
    const endLine = BODY_MUTATORS.has(mutatorName) ? start.line : end.line
    const isInRange = ranges.some(([first, last]) => first <= endLine + 1 && start.line + 1 <= last)
    if (status === 'Ignored' || !isInRange) continue
    const original = text.slice(lineStarts[start.line]! + start.column, lineStarts[end.line]! + end.column)
    const id = idOf(version, generated)
    if (original !== replacement) mutants.set(id, { id, file, location, original, replacement })
  }
  return [...mutants.values()]
}

/** Every mutant is equally likely. Its lot does not depend on its position, so an edit keeps most of the sample. */
export function sampleOf(mutants: readonly Mutant[], size: number, seed: string): Mutant[] {
  const occurrences = new Map<string, number>()
  const lots = mutants.map(({ file, original, replacement }) => {
    const change = digest(file, original, replacement)
    occurrences.set(change, (occurrences.get(change) ?? 0) + 1)
    return digest(seed, change, occurrences.get(change))
  })
  const drawn = new Set(lots.toSorted().slice(0, size))
  return mutants.filter((_, at) => drawn.has(lots[at]!))
}

/**
 * Returns a source that calls the global `isMutantActive(id)` whenever it reaches one of the mutants. That replaces
 * Stryker's own switch, which can activate only one mutant.
 */
export async function withSwitches(file: string, text: string, mutants: readonly Mutant[]): Promise<string> {
  const version = digest(file, text)
  const result = await instrument(
    file,
    text,
    mutants.map(({ location }) => location),
  )
  const switched = result.files[0]!.content.replaceAll(/stryCov_9fa48\([^)]*\)/g, 'void 0').replaceAll(
    /stryMutAct_9fa48\("(\d+)"\)/g,
    (_, number: string) => {
      const id = idOf(
        version,
        result.mutants.find((generated) => generated.id === number)!,
      )
      return mutants.some((mutant) => mutant.id === id) ? `globalThis.isMutantActive?.("${id}")` : 'false'
    },
  )
  if (!mutants.every(({ id }) => switched.includes(id))) throw new Error(`a mutant of ${file} has no switch`)
  return switched
}
