// Reads the declaration files of a package. It relies on the layout that tsc emits: a declaration starts in the first
// column, and a member in the fifth.
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

export interface Declaration {
  readonly file: string
  /** The name in its file, which an entry point may export under another name. */
  readonly name: string
  readonly kind: 'class' | 'interface' | 'type' | 'function' | 'const'
  readonly text: string
}

export interface Export {
  readonly name: string
  readonly isTypeOnly: boolean
  readonly declaration: Declaration
}

const HEAD = /^(?:export )?(?:declare )?(?:abstract )?(class|interface|type|function|const) ([\w$]+)/

/** Splits a file into its statements, without comments. Restores the `#private` that the build comments out. */
export const statementsOf = (file: string): string[] =>
  readFileSync(file, 'utf8')
    .replaceAll(/^ *\/\*\*[^]*?\*\/\n/gm, '')
    .replaceAll('// #private;', '#private;')
    .split(/^(?=[a-z])/m)

export function declarationOf(file: string, text: string): Declaration | undefined {
  const [, kind, name] = HEAD.exec(text) ?? []
  return name === undefined ? undefined : { file, name, kind: kind as Declaration['kind'], text }
}

/** Parses an import or a re-export. `names` maps each name to its name in `from`, and is undefined for `*`. */
function linkOf(file: string, text: string) {
  const [, type, list, from] = /^(?:im|ex)port (type )?(?:\*|\{(.*)\}) from '(\..+)\.ts';/.exec(text) ?? []
  if (from === undefined) return undefined
  const pairs = list?.match(/\w+(?: as \w+)?/g)?.map((pair) => pair.split(' as '))
  const names = pairs && new Map(pairs.map(([inner, name = inner]) => [name!, inner!]))
  return { from: join(dirname(file), `${from}.d.ts`), isTypeOnly: type !== undefined, names }
}

function resolve(file: string, name: string): Declaration {
  for (const text of statementsOf(file)) {
    const declaration = declarationOf(file, text)
    if (declaration?.name === name) return declaration
    const link = linkOf(file, text)
    if (link?.names?.has(name) === true) return resolve(link.from, link.names.get(name)!)
  }
  throw new Error(`${file} neither declares nor imports ${name}`)
}

/** Lists the exports of an entry point. */
export function exportsOf(file: string): Export[] {
  return statementsOf(file).flatMap((text): Export[] => {
    if (!text.startsWith('export ') || text.startsWith('export {};')) return []
    const declaration = declarationOf(file, text)
    if (declaration !== undefined) return [{ name: declaration.name, isTypeOnly: false, declaration }]
    const byDefault = /^export default (\w+);/.exec(text)?.[1]
    if (byDefault !== undefined) return [{ name: 'default', isTypeOnly: false, declaration: resolve(file, byDefault) }]
    const link = linkOf(file, text)
    if (link === undefined) throw new Error(`${file} has an export of an unknown form: ${text}`)
    const { from, isTypeOnly, names } = link
    if (names === undefined) return exportsOf(from)
    return [...names].map(([name, inner]) => ({ name, isTypeOnly, declaration: resolve(from, inner) }))
  })
}

/** The declaration's type parameters as written, including the angle brackets, and their number. */
export function typeParametersOf({ text }: Declaration): { readonly text: string; readonly count: number } {
  const rest = text.replace(HEAD, '')
  if (!rest.startsWith('<')) return { text: '', count: 0 }
  let [depth, count] = [0, 1]
  for (const { 0: token, index } of rest.matchAll(/=>|[<>()[\]{},]/g)) {
    if ('<([{'.includes(token)) depth++
    else if (token === ',' && depth === 1) count++
    else if ('>)]}'.includes(token) && --depth === 0) return { text: rest.slice(0, index + 1), count }
  }
  throw new Error(`the type parameters do not end: ${text}`)
}

/** Splits a class or an interface into the text up to its opening brace, and its members. */
export function bodyOf({ text }: Declaration): { readonly head: string; readonly members: readonly string[] } {
  const start = text.search(/(?<=^\S.*\{\n)(?![^]*^[}>].*\{$)/m)
  const body = text.slice(start, text.lastIndexOf('}'))
  return { head: text.slice(0, start), members: body.match(/^ {4}\S.*\n(?: {4}[ }].*\n)*/gm) ?? [] }
}

/** A class with private members is compatible only with itself and its subclasses. */
export const isNominal = ({ kind, text }: Declaration): boolean =>
  kind === 'class' && /^ {4}(#private;|private (?!constructor)|protected )/m.test(text)
