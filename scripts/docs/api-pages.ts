// The pages of the TypeScript API: every export of the package, and every type that those exports mention.
import { PASS_THROUGH } from '../../src/server/config/node-config.ts'
import {
  anchorOf,
  blocks,
  byTopic,
  code,
  codeBlock,
  contents,
  groupBy,
  labelled,
  linkTo,
  table,
  undocumented,
  type Topics,
} from './markdown.ts'
import type { ApiDeclaration, ApiMember, TypeReader, TypeText, Variant } from './type-reader.ts'

/** The patterns match `PATH#NAME` of a declaration. */
const PAGES: Readonly<Record<string, { readonly entryPoints: readonly string[]; readonly topics: Topics }>> = {
  'client-api.md': {
    entryPoints: ['src/client/index.ts', 'src/client/adapters/keyv.ts', 'src/client/adapters/unstorage.ts'],
    topics: {
      'The client': /#(?:Client|(?:Tls)?ClientOptions|(?:Call|Noted)Options|Recovery\w+)$|connection-events/,
      Errors: /errors/,
      'Keys and ranges':
        /\/(?:entries|keys)\/|responses|options\.ts#(?:Add|Count|Delete|Fence|Get|Li|Page|Put|Range|Read|Scan|Write)/,
      Transactions: /transactions|api\/commands/,
      'Watches and settings': /watches|settings|schema/,
      'Leases, locks and elections': /coordination/,
      History: /history|moment|purge|#(?:History|Diff|Revert)Options/,
      Accounts: /auth|accounts/,
      'Cluster administration': /status|members|#(?:FinishUpgrade|ReplaceMember)Options/,
      Stores: /stores|#Shard|#StoreOptions/,
      'Keyv and unstorage': /adapters/,
      'Custom transports': /transport|open-core|src\/lib/,
    },
  },
  'embedding-api.md': {
    entryPoints: ['src/index.ts'],
    topics: { Nodes: /embed|running-node|version/, Configuration: /config/, Logging: /[Ll]og/ },
  },
  'testing-api.md': {
    entryPoints: ['src/testing/index.ts'],
    topics: { 'Test clusters': /#(?!\w*Store)/, Stores: /Store/ },
  },
}

/** Methods that the language calls need no comment. */
const PROTOCOLS: Readonly<Record<string, string>> = {
  '[Symbol.asyncDispose]': 'await using',
  '[Symbol.dispose]': 'using',
  '[Symbol.asyncIterator]': 'for await',
  '[Symbol.iterator]': 'for … of',
}

interface Item extends ApiDeclaration {
  readonly page: string
  readonly heading: string
}

type Items = ReadonlyMap<ApiDeclaration['symbol'], Item>

const mentionsOf = (texts: readonly TypeText[]) => texts.flatMap(({ mentions }) => [...mentions.values()])
const methodsOf = ({ members }: Item): ApiMember[] =>
  members.filter(({ isMethod, name }) => isMethod && /^\w/.test(name))
const methodHeading = (item: Item, { name }: ApiMember): string => `${item.name}.${name}`

export function apiPages(reader: TypeReader): Record<string, string> {
  const items = collect(reader)
  const pages = Object.entries(PAGES).map(([page, { topics }]) => {
    const own = [...new Set(items.values())].filter((item) => item.page === page)
    const groups = byTopic(topics, own, ({ path, name }) => `${path}#${name}`)
    const sections = groups.flatMap(([title, group]) => [`## ${title}`, ...group.map((item) => section(item, items))])
    return [
      page,
      blocks(
        contents(groups, (item) => link(item, item)),
        ...sections,
      ),
    ] as const
  })
  return Object.fromEntries(pages)
}

/** Assigns each declaration to the first page that exports or mentions it. */
function collect(reader: TypeReader): Items {
  const items = new Map<Item['symbol'], Item>()
  for (const [page, { entryPoints }] of Object.entries(PAGES)) {
    // Anchors ignore case and dots, so the type `ClientAuth` could collide with a method `Client.auth`.
    const anchors = new Set<string>()
    const add = (declaration: ApiDeclaration): void => {
      const { name, symbol } = declaration
      const item = { ...declaration, page, heading: anchors.has(anchorOf(name)) ? `${name} (type)` : name }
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

function link(from: Item, to: Item, method?: ApiMember): string {
  const label = method && methodHeading(to, method)
  return `[${code(label ?? to.name)}](${from.page === to.page ? '' : to.page}#${anchorOf(label ?? to.heading)})`
}

function section(item: Item, items: Items): string {
  const properties = item.members.filter(({ isMethod }) => !isMethod)
  const isUndocumentedValue =
    /^[a-z]|^[A-Z_]+$/.test(item.name) && [item, ...item.variants].every(({ comment }) => !comment)
  return blocks(
    `### ${item.heading}`,
    isUndocumentedValue && undocumented(`${item.path}: ${item.name}`),
    item.comment || labelled('Used by', usersOf(item, items)),
    signatures(item.variants, item, items),
    labelled('Supports', item.members.flatMap(({ name }) => PROTOCOLS[name] ?? []).map(code)),
    table(
      ['Property', 'Type', 'Description'],
      properties.map((member) => propertyRow(member, item, items)),
    ),
    methodIndex(item, items),
    ...methodsOf(item)
      .filter((member) => ownerOf(member, items) === item)
      .map((member) => {
        const variants = member.variants.map((one) => ({ ...one, comment: one.comment || missing(member) }))
        return blocks(`#### ${methodHeading(item, member)}`, signatures(variants, item, items))
      }),
  )
}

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
  const sectionOf = (member: ApiMember): string =>
    item.members.slice(0, item.members.indexOf(member) + 1).findLast((one) => one.section)?.section ?? 'Methods'
  const lines = groupBy(methods, sectionOf).map(([title, group]) =>
    labelled(
      title,
      group.map((member) => linkTo(methodHeading(ownerOf(member, items), member), code(member.name))),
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
    code(member.name + (member.isOptional ? '?' : '')),
    links.length === 1 ? links[0]!.replace(/`.+`/, () => code(type)) : [code(type), ...links].join('<br>'),
    variant.comment || settingComment(member, item) || missing(member),
  ]
}

/** Most fields of `NodeConfig` are described by their setting. */
function settingComment({ name }: ApiMember, item: Item): string {
  const settings: Readonly<Record<string, string>> = item.name === 'NodeConfig' ? PASS_THROUGH : {}
  return name in settings ? `The [setting](settings.md) \`--${settings[name]}\`.` : ''
}
