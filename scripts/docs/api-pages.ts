// The pages of the TypeScript API: every export of the package, and every type that those exports mention.
import { PASS_THROUGH } from '../../src/server/config/node-config.ts'
import {
  anchorOf,
  blocks,
  code,
  codeBlock,
  contents,
  groupBy,
  labelled,
  table,
  topicOf,
  undocumented,
  type Topics,
} from './markdown.ts'
import type { ApiDeclaration, ApiMember, TypeReader, TypeText, Variant } from './type-reader.ts'

interface Api {
  readonly entryPoints: readonly string[]
  /** The patterns match `PATH#NAME` of a declaration. A topic also gets the methods of a section with its title. */
  readonly pages: Readonly<Record<string, Topics>>
}

const APIS: readonly Api[] = [
  {
    entryPoints: ['src/client/index.ts', 'src/client/adapters/keyv.ts', 'src/client/adapters/unstorage.ts'],
    pages: {
      'client-api.md': {
        'The client': /#(?:Client|(?:Tls)?ClientOptions|ShutdownOptions|RecoveryState)$|connection-events/,
        'Shared options':
          /#(?:(?:Call|Noted|Recovery|Read|Range|Counter)Options|WriteConditions|Lifetime|TtlChange|FenceOption)$/,
        Errors: /errors/,
      },
      'keys-api.md': {
        'Single keys': /\/entries\/|#(?:Add|Delete|Get|Put|Touch)(?:Json|Many)?(?:Options|Result)$/,
        Ranges: /#(?:Count|Deleted?Range|List|Page|Range|Scan)(?:Options|Result|Answer)?$/,
      },
      'transactions-api.md': { Transactions: /transactions|api\/commands/ },
      'watches-api.md': { 'Watches and settings': /watches|settings|schema/ },
      'coordination-api.md': { 'Leases, locks and elections': /coordination|counter/ },
      'history-api.md': { History: /history|moment|#(?:History|Diff|Revert)Options/ },
      'administration-api.md': {
        'Cluster administration': /status|members|purge|#(?:FinishUpgrade|ReplaceMember)Options/,
        Accounts: /auth|accounts/,
        Stores: /stores|#Shard|#StoreOptions/,
      },
      'adapters-api.md': { 'Keyv and unstorage': /adapters/, 'Custom transports': /transport|open-core|src\/lib/ },
    },
  },
  {
    entryPoints: ['src/index.ts'],
    pages: { 'embedding-api.md': { Nodes: /embed|running-node|version/, Configuration: /config/, Logging: /[Ll]og/ } },
  },
  {
    entryPoints: ['src/testing/index.ts'],
    pages: { 'testing-api.md': { 'Test clusters': /#(?!\w*Store)/, 'Test stores': /Store/ } },
  },
]

const PAGES = APIS.flatMap(({ pages }) => Object.entries(pages))

/** The titles of topics are unique across all pages. */
const pageOf = (topic = ''): string | undefined => PAGES.find(([, topics]) => topic in topics)?.[0]

/** Methods that the language calls need no comment. */
const PROTOCOLS: Readonly<Record<string, string>> = {
  '[Symbol.asyncDispose]': 'await using',
  '[Symbol.dispose]': 'using',
  '[Symbol.asyncIterator]': 'for await',
  '[Symbol.iterator]': 'for … of',
}

interface Item extends ApiDeclaration {
  readonly page: string
  readonly topic: string
  readonly heading: string
}

type Items = ReadonlyMap<ApiDeclaration['symbol'], Item>

const mentionsOf = (texts: readonly TypeText[]) => texts.flatMap(({ mentions }) => [...mentions.values()])
const methodsOf = ({ members }: Item): ApiMember[] =>
  members.filter(({ isMethod, name }) => isMethod && /^\w/.test(name))
const methodHeading = (item: Item, { name }: ApiMember): string => `${item.name}.${name}`

export function apiPages(reader: TypeReader): Record<string, string> {
  const items = collect(reader)
  const pages = PAGES.map(([page, topics]) => {
    const groups = Object.keys(topics).map((topic): [string, Description[]] => [
      topic,
      describeTopic(topic, page, items),
    ])
    const sections = groups.flatMap(([title, group]) => [`## ${title}`, ...group.map(({ text }) => text)])
    return [
      page,
      blocks(
        contents(groups, (one) => one.link),
        ...sections,
      ),
    ] as const
  })
  return Object.fromEntries(pages)
}

interface Description {
  readonly link: string
  readonly text: string
}

function describeTopic(topic: string, page: string, items: Items): Description[] {
  const all = [...new Set(items.values())]
  const methods = all.flatMap((owner) => {
    const here = { ...owner, page }
    return methodsOf(owner)
      .filter((member) => member.section === topic)
      .map((member) => ({ link: link(here, owner, member), text: methodSection('###', member, here, items) }))
  })
  const declarations = all.filter((item) => item.topic === topic)
  return [...methods, ...declarations.map((item) => ({ link: link(item, item), text: section(item, items) }))]
}

/** Assigns each declaration to the first API that exports or mentions it. */
function collect(reader: TypeReader): Items {
  const items = new Map<Item['symbol'], Item>()
  for (const { entryPoints, pages } of APIS) {
    const topics = Object.fromEntries(Object.values(pages).flatMap((page) => Object.entries(page)))
    // Anchors ignore case and dots, so the type `ClientAuth` could collide with a method `Client.auth`.
    const anchors = new Set<string>()
    const add = (declaration: ApiDeclaration): void => {
      const { name, path, symbol } = declaration
      const topic = topicOf(topics, `${path}#${name}`)
      const item = {
        ...declaration,
        topic,
        page: pageOf(topic)!,
        heading: anchors.has(anchorOf(name)) ? `${name} (type)` : name,
      }
      for (const heading of [name, ...methodsOf(item).map((one) => methodHeading(item, one))])
        anchors.add(anchorOf(heading))
      items.set(symbol, item)
    }
    const exported = entryPoints.flatMap((path) => reader.readExports(path))
    exported.forEach(add)
    // Iterating a Map also visits the items that are added during the loop.
    for (const { variants, members } of items.values())
      for (const symbol of mentionsOf([...variants, ...members.flatMap((member) => member.variants)])) {
        if (items.has(symbol)) continue
        // The package exports some types, such as `NodeConfig`, in place of an internal one with the same name.
        const substitute = exported.find(({ name }) => name === symbol.name)
        if (substitute === undefined) add(reader.read(symbol))
        else items.set(symbol, items.get(substitute.symbol)!)
      }
  }
  return items
}

function link(from: Item, to: Item, method?: ApiMember, label?: string): string {
  const heading = method && methodHeading(to, method)
  const page = pageOf(method?.section) ?? to.page
  return `[${code(label ?? heading ?? to.name)}](${from.page === page ? '' : page}#${anchorOf(heading ?? to.heading)})`
}

function section(item: Item, items: Items): string {
  const isUndocumentedValue =
    /^[a-z]|^[A-Z_]+$/.test(item.name) && [item, ...item.variants].every(({ comment }) => !comment)
  return blocks(
    `### ${item.heading}`,
    isUndocumentedValue && undocumented(`${item.path}: ${item.name}`),
    item.comment || labelled('Used by', usersOf(item, items)),
    signatures(item.variants, item, items),
    labelled('Supports', item.members.flatMap(({ name }) => PROTOCOLS[name] ?? []).map(code)),
    properties(item, items),
    methodIndex(item, items),
    ...methodsOf(item)
      .filter((member) => ownerOf(member, items) === item && pageOf(member.section) === undefined)
      .map((member) => methodSection('####', member, item, items)),
  )
}

function methodSection(level: string, member: ApiMember, item: Item, items: Items): string {
  const variants = member.variants.map((one) => ({ ...one, comment: one.comment || missing(member) }))
  return blocks(`${level} ${methodHeading(item, member)}`, signatures(variants, item, items))
}

/** An inherited property is described only under the type that declares it, unless the reference omits that type. */
function properties(item: Item, items: Items): string {
  const sourceOf = ({ declaredIn }: ApiMember): Item =>
    [...items.values()].find(
      ({ path, symbol, members }) => `${path}#${symbol.name}` === declaredIn && members.length > 0,
    ) ?? item
  const all = item.members.filter(({ isMethod }) => !isMethod)
  const own = all.filter((member) => sourceOf(member) === item)
  const inherited = groupBy(
    all.filter((member) => !own.includes(member)),
    (member) => link(item, sourceOf(member)),
  )
  return blocks(
    table(
      ['Property', 'Type', 'Description'],
      own.map((member) => propertyRow(member, item, items)),
    ),
    inherited.map(([source, group]) => labelled(`- From ${source}`, group.map(propertyName))).join('\n'),
  )
}

const propertyName = ({ name, isOptional }: ApiMember): string => code(isOptional ? `${name}?` : name)

const missing = ({ location, name }: ApiMember): string => undocumented(`${location}: ${name}`)

function usersOf(item: Item, items: Items): string[] {
  const isUser = ({ variants }: Item | ApiMember): boolean => mentionsOf(variants).includes(item.symbol)
  const links = new Set<string>()
  for (const other of items.values()) {
    if (other === item) continue
    if (isUser(other)) links.add(link(item, other))
    for (const one of other.members.filter(isUser))
      links.add(methodsOf(other).includes(one) ? link(item, ownerOf(one, items), one) : link(item, other))
  }
  return [...links]
}

/** A method that several types share is described only under the first. */
const ownerOf = ({ location }: ApiMember, items: Items): Item =>
  [...items.values()].find(({ members }) => members.some((member) => member.location === location))!

function methodIndex(item: Item, items: Items): string {
  const methods = methodsOf(item)
  if (methods.length < 4 && methods.every((member) => ownerOf(member, items) === item)) return ''
  const lines = groupBy(methods, (member) => member.section ?? 'Methods').map(([title, group]) =>
    labelled(
      title,
      group.map((member) => link(item, ownerOf(member, items), member, member.name)),
    ),
  )
  return lines.length === 1 ? lines[0]! : lines.map((line) => `- ${line}`).join('\n')
}

/** Replaces the local names of types with those under which they are exported. */
const withPublicNames = ({ text, mentions }: TypeText, items: Items): string =>
  text.replaceAll(/\w+/g, (word) => (mentions.has(word) ? items.get(mentions.get(word)!)!.name : word))

function signatures(variants: readonly Variant[], item: Item, items: Items): string {
  const others = [...new Set(mentionsOf(variants))].filter((symbol) => symbol !== item.symbol)
  return blocks(
    ...variants.flatMap((variant) => [codeBlock('ts', withPublicNames(variant, items)), variant.comment]),
    labelled(
      'Types',
      others.map((symbol) => link(item, items.get(symbol)!)),
    ),
  )
}

function propertyRow(member: ApiMember, item: Item, items: Items): string[] {
  const variant = member.variants[0]!
  let type = withPublicNames(variant, items).replaceAll('readonly ', '')
  if (member.isOptional) type = type.replace(/ \| undefined$/, '').replace(/^\((\(.*)\)$/, '$1')
  const links = mentionsOf([variant]).map((symbol) => link(item, items.get(symbol)!))
  return [
    propertyName(member),
    links.length === 1 ? links[0]!.replace(/`.+`/, () => code(type)) : [code(type), ...links].join('<br>'),
    variant.comment || settingComment(member, item) || missing(member),
  ]
}

/** Most fields of `NodeConfig` are described by their setting. */
function settingComment({ name }: ApiMember, item: Item): string {
  const settings: Readonly<Record<string, string>> = item.name === 'NodeConfig' ? PASS_THROUGH : {}
  return name in settings ? `The [setting](settings.md) \`--${settings[name]}\`.` : ''
}
