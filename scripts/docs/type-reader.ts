// Reads declarations and their doc comments into plain data. TypeDoc does not support TypeScript 7, so this file asks
// the compiler itself. It is the only user of the compiler's API.
//
// The tag `@opaque` marks a type that its comment describes completely, so that its members are not listed.
// `@internal` omits one member or overload.
import { relative, resolve, sep } from 'node:path'
import * as ast from 'typescript/ast'
import * as ts from 'typescript/sync'

/** Source text, and the project's types that it mentions, by the name that it uses for them. */
export interface TypeText {
  readonly text: string
  readonly mentions: ReadonlyMap<string, ts.Symbol>
}

/** The type of a property, or one overload of a function. */
export interface Variant extends TypeText {
  readonly comment: string
}

export interface ApiMember {
  readonly name: string
  /** The file and line of the declaration. */
  readonly location: string
  /** `PATH#NAME` of the class or interface that declares the member, if any. */
  readonly declaredIn: string | undefined
  readonly isMethod: boolean
  readonly isOptional: boolean
  /** The section of its class. A line comment that stands alone starts one. */
  readonly section: string | undefined
  readonly variants: readonly Variant[]
}

export interface ApiDeclaration {
  readonly symbol: ts.Symbol
  readonly name: string
  readonly path: string
  readonly comment: string
  /** The overloads of a function or constructor, or the definition of a type that is not a list of members. */
  readonly variants: readonly Variant[]
  readonly members: readonly ApiMember[]
}

type Callable = ast.MethodDeclaration | ast.FunctionDeclaration | ast.ConstructorDeclaration

const TYPE_FORMAT: ts.TypeFormatFlags =
  ts.TypeFormatFlags.NoTruncation |
  ts.TypeFormatFlags.UseSingleQuotesForStringLiteralType |
  ts.TypeFormatFlags.UseAliasDefinedOutsideCurrentScope
const SIGNATURE_WIDTH_MAX = 100

const pathOf = (node: ast.Node): string => relative('.', node.getSourceFile().fileName).replaceAll(sep, '/')

/** Omits the declarations in libraries, such as the members that a class inherits from `Error`. */
const nodesOf = (symbol: ts.Symbol): ast.Node[] =>
  symbol.declarations.filter(({ path }) => !path.endsWith('.d.ts')).map((handle) => handle.resolve()!)

const textBefore = (node: ast.Node): string => node.getSourceFile().text.slice(node.pos, node.getStart())

function commentOf(node: ast.Node): string {
  const statement = ast.isVariableDeclaration(node) ? node.parent.parent : node
  const [, body = ''] = [...textBefore(statement).matchAll(/\/\*\*([^]*?)\*\//g)].at(-1) ?? []
  return body
    .replaceAll(/^ *\* ?/gm, '')
    .replaceAll(/\{@link (\S+)\}/g, '`$1`')
    .replaceAll(/@param (\w+)/g, '`$1`:')
    .replaceAll(/docs\/reference\/(\S+\.md)/g, '[$1]($1)')
    .replace('@deprecated', 'Deprecated.')
    .trim()
}

/** Omits the implementation of an overloaded function. */
const overloadsOf = (nodes: readonly ast.Node[]): Callable[] =>
  (nodes as Callable[]).filter(({ body }) => nodes.length === 1 || body === undefined)

/** Formats a signature as in a declaration file, but keeps default values other than empty options. */
function signatureOf(name: string, { typeParameters, parameters, type }: Callable): string {
  const list = parameters
    .filter((parameter) => parameter.name.getText() !== 'this')
    .map((parameter) => parameter.getText().replace(/^(\w+)(: [^]+) = (?:\{\}|[A-Z_]+)$/, '$1?$2'))
  const generics = typeParameters?.map((one) => one.getText()).filter((text) => text !== '_') ?? []
  const head = name + (generics.length > 0 ? `<${generics.join(', ')}>` : '')
  const tail = type ? `: ${type.getText()}` : ''
  const line = `${head}(${list.join(', ')})${tail}`
  return line.length <= SIGNATURE_WIDTH_MAX ? line : `${head}(\n${list.map((one) => `  ${one},\n`).join('')})${tail}`
}

export class TypeReader {
  readonly #api = new ts.API({ cwd: resolve('.') })
  readonly #project = this.#api.createSnapshot({ openProjects: [resolve('tsconfig.build.json')] }).getProjects()[0]!
  readonly #checker = this.#project.checker

  close(): void {
    this.#api.close()
  }

  /** Reads the named exports of a file, in the order in which it lists them. */
  readExports(path: string): ApiDeclaration[] {
    const file = this.#project.program.getSourceFile(resolve(path))!
    return this.#checker
      .getExportsOfModule(this.#checker.getSymbolAtLocation(file)!)
      .map((symbol) => ({ symbol, node: nodesOf(symbol)[0]! }))
      .filter(({ symbol, node }) => symbol.name !== 'default' && pathOf(node) === path)
      .sort((a, b) => a.node.pos - b.node.pos)
      .map(({ symbol, node }) => {
        const isTypeOnly = ast.isExportSpecifier(node) && (node.parent.parent as ast.ExportDeclaration).isTypeOnly
        return this.read(this.#resolveAlias(symbol), symbol.name, !isTypeOnly)
      })
  }

  /** Reads a constant, which need not be exported. */
  readConstant(path: string, name: string): ApiDeclaration {
    const file = this.#project.program.getSourceFile(resolve(path))!
    return this.read(this.#checker.resolveName(name, ts.SymbolFlags.Variable, file)!)
  }

  /** Applications can call the constructor of a class only if it is exported as a value. */
  read(symbol: ts.Symbol, name = symbol.name, isValue = false): ApiDeclaration {
    const nodes = nodesOf(symbol)
    const node = nodes[0]!
    const base = { symbol, name, path: pathOf(node), comment: commentOf(node), variants: [], members: [] }
    if (ast.isFunctionDeclaration(node)) return { ...base, comment: '', variants: this.#signatures(name, nodes) }
    if (ast.isVariableDeclaration(node))
      return { ...base, members: this.#members(this.#checker.getTypeOfSymbol(symbol)) }
    const constructors =
      isValue && ast.isClassDeclaration(node) ? node.members.filter(ast.isConstructorDeclaration) : []
    const variants = this.#signatures(`new ${name}`, constructors)
    if (base.comment.endsWith('@opaque')) return { ...base, variants, comment: base.comment.replace(/\s*@opaque/, '') }
    const type = this.#checker.getDeclaredTypeOfSymbol(symbol)
    const members = type.isUnionType() ? [] : this.#members(type)
    if (ast.isTypeAliasDeclaration(node) && (members.length === 0 || type.isTypeReference()))
      return { ...base, variants: [{ ...this.#variant(this.#definition(node, type), node), comment: '' }] }
    return { ...base, variants, members }
  }

  /** A type that is derived from a constant is spelled out, because the reader cannot see that constant. */
  #definition(node: ast.TypeAliasDeclaration, type: ts.Type): string {
    const text = node.getText().replace(/^export /, '')
    if (!text.includes('typeof')) return text
    const spelled = this.#checker.typeToString(type, undefined, TYPE_FORMAT | ts.TypeFormatFlags.InTypeAlias)
    const wrapped = spelled.length > SIGNATURE_WIDTH_MAX ? ` | ${spelled}`.replaceAll(' | ', '\n  | ') : ` ${spelled}`
    return `type ${node.name.text} =${wrapped}`
  }

  #members(type: ts.Type): ApiMember[] {
    let section: string | undefined
    return this.#checker.getPropertiesOfType(type).flatMap((symbol) => {
      const nodes = nodesOf(symbol).filter((one) => !commentOf(one).includes('@internal'))
      const node = nodes[0] as ast.PropertyDeclaration | undefined
      if (node === undefined || /^(?:private|protected|override readonly name) /.test(node.getText())) return []
      const name = node.name.getText()
      if (name.startsWith('#')) return []
      const isMethod = nodes.some((one) => ast.isMethodDeclaration(one) || ast.isMethodSignatureDeclaration(one))
      section = /\n\n *\/\/ (\w.*)\n\n/.exec(textBefore(node))?.[1] ?? section
      const { parent } = node
      const { line } = node.getSourceFile().getLineAndCharacterOfPosition(node.getStart())
      return {
        name,
        location: `${pathOf(node)}:${line + 1}`,
        declaredIn:
          ast.isInterfaceDeclaration(parent) || ast.isClassDeclaration(parent)
            ? `${pathOf(node)}#${parent.name?.text}`
            : undefined,
        isMethod,
        isOptional: (symbol.flags & ts.SymbolFlags.Optional) !== 0,
        section,
        variants: isMethod ? this.#signatures(name, nodes) : [this.#variant(this.#propertyType(symbol, node), node)],
      }
    })
  }

  /** Prefers the annotation, because the compiler would expand aliases such as `Key`. */
  #propertyType(symbol: ts.Symbol, node: ast.PropertyDeclaration): string {
    const annotation = node.type?.getText()
    if (annotation !== undefined && !/typeof|\n/.test(annotation)) return annotation
    return this.#typeText(this.#checker.getTypeOfSymbol(symbol))
  }

  /** Spells out the unnamed objects of src/api/json, which the compiler prints with the helper types of shape.ts. */
  #typeText(type: ts.Type): string {
    const text = this.#checker.typeToString(type, undefined, TYPE_FORMAT)
    if (!text.includes('RequiredIn<')) return text
    if (type.isUnionType())
      return type
        .getTypes()
        .map((one) => this.#typeText(one))
        .reverse()
        .join(' | ')
    if (type.isTypeReference()) return `${this.#typeText(this.#checker.getTypeArguments(type)[0]!)}[]`
    const fields = this.#members(type).map((one) => `${one.name}${one.isOptional ? '?' : ''}: ${one.variants[0]!.text}`)
    return `{ ${fields.join('; ')} }`
  }

  #signatures(name: string, nodes: readonly ast.Node[]): Variant[] {
    return overloadsOf(nodes).map((node) => this.#variant(signatureOf(name, node), node))
  }

  #variant(text: string, node: ast.Node): Variant {
    const mentions = new Map<string, ts.Symbol>()
    for (const [name] of text.replaceAll(/\/\*[^]*?\*\/|'.*?'/g, '').matchAll(/\b[A-Z]\w+/g)) {
      const found = this.#checker.resolveName(name, ts.SymbolFlags.Type, node, true)
      const symbol = found && this.#resolveAlias(found)
      if (symbol && nodesOf(symbol).some((one) => !ast.isTypeParameterDeclaration(one))) mentions.set(name, symbol)
    }
    return { text, mentions, comment: commentOf(node) }
  }

  #resolveAlias(symbol: ts.Symbol): ts.Symbol {
    return (symbol.flags & ts.SymbolFlags.Alias) === 0 ? symbol : this.#checker.getAliasedSymbol(symbol)
  }
}
