// The search behind the jump dialog, which finds keys, folders, locks, elections and nodes.
import { hashOf } from '../model/route.ts'
import { keyOfDocument, keyOfText, labelOf, parentOf, spellingsOf, type UiKey } from '../model/key-names.ts'
import { holderOf } from '../model/format.ts'
import { health, readJson, unlessForbidden } from './health.ts'
import { findKeys, hasWords, listPage, type KeyListRow } from './listing.ts'

export interface JumpTarget {
  readonly kind: 'folder' | 'key' | 'locks' | 'cluster'
  readonly label: string
  /** Secondary text, such as a value preview, a lock holder or a role. */
  readonly hint: string
  /** The URL fragment to navigate to. */
  readonly address: string
}

export const keyTarget = (name: UiKey, hint = ''): JumpTarget => ({
  kind: 'key',
  label: labelOf(name),
  hint,
  address: hashOf({ view: 'keys', prefix: parentOf(name), key: name }),
})

const rowTarget = ({ name, entry }: KeyListRow): JumpTarget =>
  entry === undefined
    ? { kind: 'folder', label: labelOf(name), hint: 'folder', address: hashOf({ view: 'keys', prefix: name }) }
    : keyTarget(name, entry.line)

const nodesWith = (typed: string): readonly JumpTarget[] =>
  (health.value.cluster?.members ?? [])
    .filter(({ name }) => hasWords(name, typed))
    .map(({ name, role }) => ({
      kind: 'cluster',
      label: name,
      hint: role === 'leader' ? 'node, leader' : 'node',
      address: hashOf({ view: 'cluster', prefix: keyOfText(name) }),
    }))

interface LockPage {
  readonly locks: readonly { kind: string; name?: string; name64?: string; holder: { owner: string } }[]
  readonly cursor?: string
}

async function locksWith(typed: string, signal: AbortSignal): Promise<readonly JumpTarget[]> {
  const found: JumpTarget[] = []
  let next = ''
  do {
    const { locks, cursor } = await readJson<LockPage>(`/v1/locks?limit=1000${next}`, { signal })
    for (const { kind, name, name64, holder } of locks) {
      const key = keyOfDocument(name, name64)
      const hint = `${kind}, held by ${holderOf(holder.owner) || 'an unnamed client'}`
      if (hasWords(labelOf(key), typed))
        found.push({ kind: 'locks', label: labelOf(key), hint, address: hashOf({ view: 'locks', prefix: key }) })
    }
    next = cursor === undefined ? '' : `&cursor=${encodeURIComponent(cursor)}`
  } while (next !== '' && found.length < PER_KIND_MAX)
  return found.slice(0, PER_KIND_MAX)
}

/** Maximum number of prefix matches in the results. The same limit applies separately to locks. */
const PER_KIND_MAX = 8
/** The search stops once it has more results than this. */
export const FOUND_MAX = 100

export interface JumpTargets {
  readonly found: readonly JumpTarget[]
  readonly isComplete: boolean
}

/**
 * Yields the accumulated results as they arrive: first prefix matches and nodes, then locks and keys that contain the
 * text.
 */
export async function* findTargets(typed: string, signal: AbortSignal): AsyncGenerator<JumpTargets, void> {
  const name = spellingsOf(keyOfText(typed)).at(-1) ?? ''
  const found = new Map<string, JumpTarget>()
  const add = (targets: readonly JumpTarget[]): void => {
    for (const target of targets) if (!found.has(target.address)) found.set(target.address, target)
  }
  const state = (isComplete: boolean): JumpTargets => ({ found: [...found.values()], isComplete })
  const prefixed = name === '' ? undefined : await unlessForbidden(listPage(name, signal, { limit: PER_KIND_MAX }))
  add(prefixed?.rows.map(rowTarget) ?? [])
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
