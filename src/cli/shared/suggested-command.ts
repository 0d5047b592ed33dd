// Builds the commands that hints, undo messages and `doctor` print, so that they reach the same cluster and store as
// the command that prints them. After `quorate del cache/ --store orders`, the suggestion `del --prefix cache/` becomes
// `quorate del --prefix cache/ --store orders`.
import { existsSync, statSync } from 'node:fs'
import { machineOfMember, MAIN_STORE } from '../../api/stores.ts'
import { shellQuote } from '../../platform/shell.ts'
import { DEFAULT_ENDPOINTS, type CommonOptions } from './data-options.ts'
import { displayBytes } from './output.ts'

/** Values from the environment are repeated too, because a variable may have been set for only one command. */
export type ConnectionFlags = Partial<Pick<CommonOptions, 'endpoints' | 'store' | 'ca' | 'cert' | 'key' | 'tokenFile'>>

/** These commands connect to `main`, reject --store, and name machines instead of the members of a store. */
const FOR_CLUSTER = /^(?:store |member (?:add|replace|remove|promote|demote)|upgrade finish|backup .*--all-stores)/
/** These commands read files. They accept --store, but no other connection flag. */
const FOR_FILES = /^(?:backup (?:list|verify)|restore|recover)\b/
/** These commands create a token, and reject --token-file. */
const WITHOUT_TOKEN = /^auth (?:init|rescue)\b/

/** `words` follow `quorate`. `store` is the store to reach, if it is not that of the current command. */
export function suggestedCommand(current: ConnectionFlags, words: readonly string[], store = current.store): string {
  const { endpoints = DEFAULT_ENDPOINTS, store: ownStore = MAIN_STORE } = current
  const line = words.join(' ')
  const isForCluster = FOR_CLUSTER.test(line)
  // Even `main` is named if it was given, because it may have overridden QUORATE_STORE.
  const target = isForCluster ? undefined : store
  const connection = {
    '--endpoints': endpoints === DEFAULT_ENDPOINTS ? undefined : endpoints.join(','),
    '--ca': shownFile(current.ca),
    '--cert': shownFile(current.cert),
    '--key': shownFile(current.key),
    // Each store has its own tokens.
    '--token-file':
      (target ?? MAIN_STORE) === ownStore && !WITHOUT_TOKEN.test(line) ? shownFile(current.tokenFile) : undefined,
  }
  // A rescue of `main` uses only the peer port.
  const connects = !FOR_FILES.test(line) && !(line.startsWith('auth rescue') && (target ?? MAIN_STORE) === MAIN_STORE)
  const flags = Object.entries({ '--store': target, ...(connects && connection) })
  const namesMachines = isForCluster && words[0] === 'member' && ownStore !== MAIN_STORE
  return [
    'quorate',
    ...(namesMachines ? words.map((word) => machineOfMember(ownStore, word)) : words),
    ...flags.flatMap(([flag, value]) => (value === undefined ? [] : [flag, value])),
  ]
    .map(shellQuote)
    .join(' ')
}

/** Anything but a regular file becomes a placeholder: it is a pipe that has been read, or may be the secret itself. */
export function shownFile(value: string | undefined): string | undefined {
  if (value === undefined) return undefined
  const isReusable = !/^\/dev\/(?:stdin|fd\/)/.test(value) && existsSync(value) && statSync(value).isFile()
  return isReusable ? value : 'FILE'
}

const OPERAND = String.raw` [\w.@-]*[\w@-]`
const WITHOUT_OPERAND =
  'status|export|doctor|clients|locks|top|restore|purge|store list|member (?:list|cancel)|auth (?:init|list|rescue)|upgrade (?:status|finish)'
const WITH_OPERAND =
  'get|compact|transfer-leader|backup(?: list| verify)?|store (?:adopt|create)|auth (?:mode|revoke|role|token)|' +
  'member (?:add|replace|remove|promote|demote|distrust)'
const COMMAND = new RegExp(
  `(?<![\\w/-])quorate ((?:${WITHOUT_OPERAND}|(?:${WITH_OPERAND})${OPERAND}|store move(?:${OPERAND}){3})` +
    `(?: --(?:by|without|output)${OPERAND}| --(?!store )[a-z-]+)*)(?: --store(${OPERAND}))?`,
  'g',
)

/**
 * Applies {@link suggestedCommand} to each command in a message whose author does not know the connection, such as a
 * node or a check of `doctor`. Such a command needs all its operands, and any --store comes last. Text that the
 * message quotes is left unchanged wherever it occurs, because it is a key or a file name.
 */
export function withConnection(current: ConnectionFlags, message: string): string {
  const quoted = message.match(/"(?:[^"\\]|\\.)*"|\B'[^']*'\B/g) ?? []
  return message.replace(COMMAND, (text, words: string, store: string | undefined) => {
    const isKept = words.endsWith('--help') || quoted.some((name) => name.includes(text))
    return isKept ? text : suggestedCommand(current, words.split(' '), store?.trim())
  })
}

/** Uses base64url if the text would be printed with escapes, or be taken for a flag. */
export function prefixWords(prefix: Buffer): string[] {
  const text = prefix.toString()
  const isExact = displayBytes(prefix) === text && !text.startsWith('--')
  return isExact ? ['--prefix', text] : ['--prefix', prefix.toString('base64url'), '--key64']
}

/** Names even the default endpoints, because an undo is often copied from a log into another shell. */
export const undoCommand = (current: CommonOptions, prefix: Buffer, revision: number): string =>
  suggestedCommand({ ...current, endpoints: [...current.endpoints] }, [
    'revert',
    ...prefixWords(prefix),
    '--to',
    `r${revision}`,
  ])

/** Returns advice for a KEY that was not found, if it looks like a prefix. */
export function prefixHint(
  command: string,
  key: string,
  options: ConnectionFlags & { readonly key64?: true },
): string | undefined {
  if (options.key64 === true || !/[/*]$/.test(key) || /^\*+$/.test(key)) return undefined
  const prefix = prefixWords(Buffer.from(key.replace(/\*+$/, '')))
  return `for the keys under it, run: ${suggestedCommand(options, [command, ...prefix])}`
}
