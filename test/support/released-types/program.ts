// Derives a program from the declarations of a release. It compiles against `quorate` only if programs that were
// written for the release still do. For each export of each entry point, it checks that today's type is assignable to
// the released one, and has all its members. Types may gain members.
//
// Two copies of a class with private members are never compatible, so the released declarations are rewritten to refer
// to today's class.
import { readFileSync, writeFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { globSync } from 'tinyglobby'
import {
  bodyOf,
  declarationOf,
  exportsOf,
  isNominal,
  statementsOf,
  typeParametersOf,
  type Declaration,
  type Export,
} from './declarations.ts'

/** Unions that later releases may extend. */
const OPEN_UNIONS = new Set(['ClientErrorCode', 'Duration', 'Moment'])
/** Classes with private members that no entry point exports, so that a program cannot supply an instance. */
const OPAQUE_CLASSES = new Set(['Prng'])
/** Interfaces that the manual shows without members, so that only the package creates and reads their values. */
const OPAQUE_INTERFACES = new Set(['TxnStep'])
/** Members that the manual did not show, and that the changelog lists as removed. */
const REMOVED_MEMBERS = /^ {4}commit\(fence: /

const PRELUDE = `type Assignable<From extends To, To> = [From, To]
type Members<T> = T extends unknown ? keyof T : never
`

interface PublicExport extends Export {
  /** What a program imports, such as `quorate/client`. */
  readonly entryPoint: string
}

interface Conditions {
  readonly types?: string
  readonly default?: Conditions
}

function publicExportsOf(directory: string): PublicExport[] {
  const manifest = JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8')) as {
    exports: Record<string, Conditions>
  }
  return Object.entries(manifest.exports).flatMap(([path, conditions]) => {
    const types = conditions.types ?? conditions.default?.types
    if (types === undefined) return []
    const entryPoint = posix.join('quorate', path)
    return exportsOf(join(directory, types)).map((some) => Object.assign(some, { entryPoint }))
  })
}

/**
 * Declares methods as properties with call signatures. TypeScript compares the parameters of methods in either
 * direction, so it would not notice that one accepts less than before.
 */
function withStrictMethods(members: readonly string[], self: string): string {
  const methods = new Map<string, string>()
  const others = members.filter((member) => {
    const [, name, signature] = /^ {4}((?:\w+|\[Symbol\.\w+\])\??)([<(][^]*)/.exec(member) ?? []
    if (name === undefined) return true
    methods.set(name, (methods.get(name) ?? '') + signature!.replace(/: this;$/m, `: ${self};`))
    return false
  })
  return [...others, ...[...methods].map(([name, signatures]) => `    ${name}: {\n${signatures}};\n`)].join('')
}

/** Instantiates a generic type with `any`. */
function argumentsOf(declaration: Declaration): string {
  const { count } = typeParametersOf(declaration)
  return count === 0 ? '' : `<${Array.from({ length: count }, () => 'any').join(', ')}>`
}

/** Declares `NAME$Instance` and `NAME$Constructor` with the released members of a class. */
function shapesOfClass({ declaration, isTypeOnly }: PublicExport): string {
  const { name } = declaration
  const { head, members: all } = bodyOf(declaration)
  const parameters = typeParametersOf(declaration).text
  const self = name + argumentsOf(declaration)
  const visible = all.filter((member) => !/^ {4}(#private;|private )/.test(member) && !REMOVED_MEMBERS.test(member))
  const instance = visible
    .filter((member) => !/^ {4}(static |protected |constructor\()/.test(member))
    .map((member) => member.replace(/^( {4}readonly \w+) =/, '$1:'))
  const base = / extends (\w+)(?: implements .*)? \{\n$/.exec(head)?.[1]
  const heritage = base === undefined ? '' : ` extends ${base}`
  const shape = `export interface ${name}$Instance${parameters}${heritage} {\n${withStrictMethods(instance, self)}}\n`
  if (isTypeOnly) return shape
  const statics = visible.flatMap((member) => {
    if (member.startsWith('    constructor('))
      return member.replace('constructor', 'new ').replace(/;\n$/, `: ${name}$Instance;\n`)
    return member.startsWith('    static ') ? member.replace('static ', '') : []
  })
  return `${shape}export interface ${name}$Constructor {\n${withStrictMethods(statics, self)}}\n`
}

/** Refers to a released declaration from any file. */
const referenceTo = ({ file, name }: Declaration): string => `import('${file.replace(/\.d\.ts$/, '.js')}').${name}`

/** A type such as `Omit<Client, 'close'>` has no private members, so it must keep the members that were released. */
const withReleasedMembers = (text: string, exports: readonly Export[]): string =>
  text.replaceAll(/(?<=\b(?:Omit<|Pick<|Partial<|Required<|Readonly<|keyof ))\w+/g, (name) => {
    const found = exports.find(({ declaration }) => declaration.name === name && isNominal(declaration))
    return found === undefined ? name : `${referenceTo(found.declaration)}$Instance`
  })

function rewrite(declaration: Declaration, exported: PublicExport | undefined): string {
  const { kind, name, text } = declaration
  if (kind === 'interface' && !OPAQUE_INTERFACES.has(name)) {
    const { head, members } = bodyOf(declaration)
    return `${head}${withStrictMethods(members, name + argumentsOf(declaration))}}\n`
  }
  if (OPAQUE_CLASSES.has(name)) return `export type ${name} = any;\n`
  if (exported === undefined) return text.replace('    #private;\n', '')
  const today = `import { ${exported.name} as ${name} } from '${exported.entryPoint}';\nexport { ${name} };\n`
  if (OPEN_UNIONS.has(name)) return today + text.replace(name, `${name}$Released`)
  if (OPAQUE_INTERFACES.has(name)) return today
  if (kind !== 'class') return text
  return (isNominal(declaration) ? today : text) + shapesOfClass(exported)
}

/** Returns the checks of one export, as pairs of types of which the first must be assignable to the second. */
function checksOf(exported: PublicExport): Record<string, readonly [string, string]> {
  const { declaration, entryPoint, name, isTypeOnly } = exported
  const { kind } = declaration
  const [todayName, releasedName] = [`${aliasOf(entryPoint)}.${name}`, referenceTo(declaration)]
  if (kind === 'function' || kind === 'const') return { use: [`typeof ${todayName}`, `typeof ${releasedName}`] }
  const instantiate = [`typeof ${todayName}`, `${releasedName}$Constructor`] as const
  // In CommonJS, a default export is only a value.
  if (name === 'default') return { instantiate }
  const args = argumentsOf(declaration)
  const today = todayName + args
  if (OPEN_UNIONS.has(name)) return { members: [`${releasedName}$Released`, today] }
  const released = `${releasedName}${kind === 'class' ? '$Instance' : ''}${args}`
  return {
    use: [today, released],
    members: [`Members<${released}>`, `Members<${today}>`],
    ...(kind === 'class' && !isTypeOnly && { instantiate }),
  }
}

const aliasOf = (entryPoint: string): string => entryPoint.replaceAll('/', '_')

/**
 * Rewrites the declarations of the released package in `directory`, and returns the program. Each check is a line that
 * declares a type named after it, such as `use$quorate_client$PutOptions`.
 */
export function deriveProgram(directory: string): string {
  const exports = publicExportsOf(directory)
  for (const file of globSync('dist/**/*.d.ts', { cwd: directory, absolute: true })) {
    const statements = statementsOf(file).map((text) => {
      const declaration = declarationOf(file, text)
      if (declaration === undefined) return text
      const isSame = (other: Declaration): boolean => other.file === file && other.name === declaration.name
      return rewrite(
        declaration,
        exports.find((some) => isSame(some.declaration)),
      )
    })
    writeFileSync(file, withReleasedMembers(statements.join(''), exports))
  }
  // Otherwise `quorate` would mean the released package itself within its files.
  writeFileSync(join(directory, 'package.json'), '{ "type": "module" }')
  const imports = [...new Set(exports.map(({ entryPoint }) => entryPoint))].map(
    (entryPoint) => `import * as ${aliasOf(entryPoint)} from '${entryPoint}'\n`,
  )
  const checks = exports.flatMap((exported) =>
    Object.entries(checksOf(exported)).map(
      ([check, [from, to]]) =>
        `type ${check}$${aliasOf(exported.entryPoint)}$${exported.name} = Assignable<${from}, ${to}>\n`,
    ),
  )
  return [...imports, PRELUDE, ...checks].join('')
}
