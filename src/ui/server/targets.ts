// The search behind the jump dialog, which finds keys, folders, locks, elections and nodes.
import { addressOf } from '../pure/address.ts'
import { keyOfDocument, keyOfText, labelOf, parentOf, spellingsOf } from '../pure/names.ts'
import type { KeyName } from '../pure/names.ts'
import { holderOf } from '../pure/words.ts'
import { health, readJson } from './health.ts'
import { findKeys, hasWords, listPage } from './listing.ts'
import type { Row } from './listing.ts'

export interface Target {
  readonly kind: 'folder' | 'key' | 'locks' | 'cluster'
  readonly label: string
  /** Secondary text, such as a value preview, a lock holder or a role. */
  readonly hint: string
  /** The URL fragment to navigate to. */
  readonly address: string
}

export const keyTarget = (name: KeyName, hint = ''): Target => ({
  kind: 'key',
  label: labelOf(name),
  hint,
  address: addressOf({ view: 'keys', prefix: parentOf(name), key: name }),
})

const rowTarget = ({ name, entry }: Row): Target =>
  entry === undefined
    ? { kind: 'folder', label: labelOf(name), hint: 'folder', address: addressOf({ view: 'keys', prefix: name }) }
    : keyTarget(name, entry.line)

const nodesWith = (typed: string): readonly Target[] =>
  (health.value.cluster?.members ?? [])
    .filter(({ name }) => hasWords(name, typed))
    .map(({ name, role }) => ({
      kind: 'cluster',
      label: name,
      hint: role === 'leader' ? 'node, leads the cluster' : 'node',
      address: addressOf({ view: 'cluster', prefix: keyOfText(name) }),
    }))

interface LockPage {
  readonly locks: readonly { kind: string; name?: string; name64?: string; holder: { owner: string } }[]
  readonly cursor?: string
}

async function locksWith(typed: string, signal: AbortSignal): Promise<readonly Target[]> {
  const found: Target[] = []
  let next = ''
  do {
    const { locks, cursor } = await readJson<LockPage>(`/v1/locks?limit=1000${next}`, { signal })
    for (const { kind, name, name64, holder } of locks) {
      const key = keyOfDocument(name, name64)
      const hint = `${kind}, held by ${holderOf(holder.owner) || 'somebody'}`
      if (hasWords(labelOf(key), typed))
        found.push({ kind: 'locks', label: labelOf(key), hint, address: addressOf({ view: 'locks', prefix: key }) })
    }
    next = cursor === undefined ? '' : `&cursor=${encodeURIComponent(cursor)}`
  } while (next !== '' && found.length < EACH)
  return found.slice(0, EACH)
}

/** Maximum number of prefix matches, and of locks. */
const EACH = 8
/** The search stops once it has more results than this. */
export const FOUND_MAX = 100

export interface Targets {
  readonly found: readonly Target[]
  readonly isComplete: boolean
}

/**
 * Yields the accumulated results as they arrive: first prefix matches and nodes, then locks and keys that contain the
 * text.
 */
export async function* findTargets(typed: string, signal: AbortSignal): AsyncGenerator<Targets, void> {
  const name = spellingsOf(keyOfText(typed)).at(-1) ?? ''
  const found = new Map<string, Target>()
  const add = (targets: readonly Target[]): void => {
    for (const target of targets) if (!found.has(target.address)) found.set(target.address, target)
  }
  const state = (isComplete: boolean): Targets => ({ found: [...found.values()], isComplete })
  if (name !== '') add((await listPage(name, signal, { limit: EACH })).rows.map(rowTarget))
  add(nodesWith(typed))
  yield state(false)
  // An account may have permission to read keys but not to list locks.
  add(await locksWith(typed, signal).catch(() => []))
  const pages = name === '' ? [] : findKeys('', typed, FOUND_MAX, signal)
  for await (const rows of pages) {
    add(rows.map(rowTarget))
    yield state(false)
    if (found.size > FOUND_MAX) break
  }
  yield state(true)
}
