// The Locks view: locks, elections and leases, with their holders, waiters and remaining TTLs.
import type { ComponentChild } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import type { ListedLock, ListedWaiter } from '../../api/json/held-locks.ts'
import { messageOf } from '../../lib/errors.ts'
import { highlightProps } from '../components/highlight.ts'
import { html } from '../components/html.ts'
import { confirmAction, notify } from '../components/notifications.ts'
import { Page } from '../components/page.ts'
import { route } from '../components/router.ts'
import { useObservable } from '../components/store.ts'
import { encodeKey, fromBase64url, keyOfDocument, keyOfText, labelOf, type UiKey } from '../model/key-names.ts'
import { count, duration, holderOf, plural } from '../model/format.ts'
import { readSelf } from '../api-client/account.ts'
import { readJson } from '../api-client/health.ts'
import { isNodeStatus, write, writeCount } from '../api-client/request.ts'
import { TimeLeft } from './key-metadata.ts'
import { Outdated, useFollowed } from './outdated.ts'

type Contender = ListedLock['holder'] & Partial<Pick<ListedWaiter, 'account' | 'waitedMs'>>

interface Lease {
  readonly id: string
  readonly ttlMs: number
  readonly remainingMs: number
  readonly keyCount: number
  readonly account?: string
}

interface Found {
  readonly locks: readonly ListedLock[]
  readonly leases: readonly Lease[]
  readonly isMore: boolean
  /** The node omits the locks and leases that this account may not see. */
  readonly isFiltered: boolean
}

/** Maximum number of rows in each table. */
const SHOWN = 500

async function readLeaseKeys(id: string, signal?: AbortSignal): Promise<readonly UiKey[]> {
  const { keys, keys64 = [] } = await readJson<{ keys: string[]; keys64?: string[] }>(`/v1/leases/${id}`, { signal })
  return [...keys.map(keyOfText), ...keys64.map(fromBase64url)]
}

/** Each name takes a request, so one poll reads only this many new names, and rereads this many of the oldest. */
const NAMES_PER_POLL = { new: 100, known: 5 }

/** Returns the key of each lease that has exactly one, by lease ID. */
function useSoleKeys(leases: readonly Lease[] | undefined): ReadonlyMap<string, UiKey | undefined> {
  const names = useRef(new Map<string, UiKey | undefined>()).current
  const [, render] = useState(0)
  useEffect(() => {
    const controller = new AbortController()
    const ids = new Set(leases?.filter(({ keyCount }) => keyCount === 1).map(({ id }) => id))
    for (const id of names.keys()) if (!ids.has(id)) names.delete(id)
    const unread = [...ids].filter((id) => !names.has(id)).slice(0, NAMES_PER_POLL.new)
    const read = async (): Promise<void> => {
      for (const id of [...unread, ...[...names.keys()].slice(0, NAMES_PER_POLL.known)]) {
        // The lease may have ended. Its row then keeps showing the ID until the next poll removes it.
        const keys = await readLeaseKeys(id, controller.signal).catch(() => undefined)
        if (controller.signal.aborted) return
        if (keys === undefined) continue
        names.delete(id)
        names.set(id, keys.length === 1 ? keys[0] : undefined)
      }
      render((renders) => renders + 1)
    }
    void read()
    return () => controller.abort()
  }, [leases])
  return names
}

/** Skips the leases without keys, because every lock holder and waiter has one. */
async function readLeases(signal: AbortSignal): Promise<Lease[]> {
  const leases: Lease[] = []
  let next = ''
  do {
    const page = await readJson<{ leases: Lease[]; cursor?: string }>(`/v1/leases?limit=1000${next}`, { signal })
    leases.push(...page.leases.filter(({ keyCount }) => keyCount > 0))
    next = page.cursor === undefined ? '' : `&cursor=${encodeURIComponent(page.cursor)}`
  } while (next !== '' && leases.length <= SHOWN)
  return leases
}

async function readAll(signal: AbortSignal): Promise<Found> {
  const { locks, more } = await readJson<{ locks: ListedLock[]; more: boolean }>(`/v1/locks?limit=${SHOWN}`, { signal })
  const leases = await readLeases(signal)
  const { mode, roles } = await readSelf(signal)
  const isFiltered = mode === 'enforce' && !roles.includes('admin')
  return { locks, leases: leases.slice(0, SHOWN), isMore: more || leases.length > SHOWN, isFiltered }
}

export function Locks() {
  const { found, failure } = useFollowed(readAll, [useObservable(writeCount)])
  const soleKeys = useSoleKeys(found?.leases)
  const { prefix } = useObservable(route)
  if (found === undefined) return html`<${Page} label="Locks"><p class="empty">${failure || 'Loading …'}</p><//>`
  const { locks, leases, isMore, isFiltered } = found
  return html`
    <${Page} label="Locks">
      <${Outdated} failure=${failure} />
      <${Table}
        title="Locks and elections"
        caveat=${isFiltered ? 'Without the admin permission, you see only the names that you may lock.' : undefined}
        columns=${['Name', 'Holder', 'Held at least', 'Queue', 'Expiry', '']}
        rows=${locks.map((lock) => html`<${LockRow} key=${lock.holder.token} lock=${lock} isForeign=${isFiltered && lock.account === undefined} isWanted=${prefix !== '' && keyOfDocument(lock.name, lock.name64) === prefix} />`)}
      />
      <p class="hint">
        The permits of semaphores, read-write locks and the locks of etcd's clients are keys, and are not listed.
      </p>
      <${Table}
        title="Leases with keys"
        caveat=${isFiltered ? 'Without the admin permission, you cannot see the leases of other accounts.' : undefined}
        columns=${['Lease', 'Keys', 'TTL', 'Expiry', '']}
        rows=${leases.map((lease) => html`<${LeaseRow} key=${lease.id} lease=${lease} soleKey=${lease.keyCount === 1 ? soleKeys.get(lease.id) : undefined} />`)}
      />
      ${isMore && html`<p class="hint">Showing the first ${count(SHOWN)} of each.</p>`}
    <//>
  `
}

interface TableProps {
  readonly title: string
  /** Explains why rows may be missing. */
  readonly caveat: string | undefined
  readonly columns: readonly string[]
  readonly rows: readonly ComponentChild[]
}

const Table = ({ title, caveat, columns, rows }: TableProps) => html`
  <h1 class="heading">${title} <span class="hint">${count(rows.length)}</span></h1>
  ${caveat !== undefined && html`<p class="hint">${caveat}</p>`}
  ${
    rows.length === 0
      ? caveat === undefined && html`<p class="hint">None.</p>`
      : html`<table>
          <thead>
            <tr>
              ${columns.map((column) => html`<th>${column}</th>`)}
            </tr>
          </thead>
          <tbody>
            ${rows}
          </tbody>
        </table>`
  }
`

async function confirmAndDelete(path: string, question: Parameters<typeof confirmAction>[0]): Promise<void> {
  if (!(await confirmAction(question))) return
  try {
    await write(path, { method: 'DELETE' }, () => {})
    notify('Done')
  } catch (error) {
    const isGone = isNodeStatus(error, 404)
    notify(isGone ? 'Nothing was changed, because it was released or expired in the meantime.' : messageOf(error), {
      isError: true,
    })
  }
}

const Holder = ({ contender: { owner, token, account, waitedMs } }: { contender: Contender }) => html`
  <span title=${owner}>${holderOf(owner) || html`<span class="hint">unnamed</span>`}</span>
  <span class="hint number">token ${count(token)}</span>
  ${account !== undefined && html`<span class="hint">${`, account ${account}`}</span>`}
  ${waitedMs !== undefined && html`<span class="hint">${`, has waited at least ${duration(waitedMs)}`}</span>`}
`

const chainText = ({ name, name64, waitedMs }: NonNullable<ListedLock['possiblyWaitsFor']>): string =>
  `Possible chain: its process has waited at least ${duration(waitedMs)} for ${labelOf(keyOfDocument(name, name64))}. That may be an unrelated caller.`

const contenderLines = (contenders: readonly Contender[]): ComponentChild =>
  contenders.map((contender) => html`<div><${Holder} contender=${contender} /></div>`)

/** The list of locks has only the first waiters of each, but with more details. */
function Queue({ path, lock: { waiting, waiters } }: { path: string; lock: ListedLock }) {
  const { found, failure } = useFollowed((signal) => readJson<{ queue: Contender[] }>(path, { signal }), [waiting])
  const queue = (found?.queue ?? waiters).map((one) => waiters.find(({ token }) => token === one.token) ?? one)
  return html`<${Outdated} failure=${failure} />${contenderLines(queue.slice(0, SHOWN))}`
}

function LockRow({ lock, isForeign, isWanted }: { lock: ListedLock; isForeign: boolean; isWanted: boolean }) {
  const { kind, name, name64, holder, account, heldMs, waiting, waiters, possiblyWaitsFor, remainingMs } = lock
  const [isOpen, setOpen] = useState(false)
  const key: UiKey = keyOfDocument(name, name64)
  const path = `/v1/${kind}s/${encodeKey(key)}`
  const release = (): Promise<void> =>
    confirmAndDelete(`${path}?token=${holder.token}`, {
      title: `Release ${labelOf(key)}?`,
      text: `${holderOf(holder.owner) || 'The holder'} loses it immediately, and the next waiter acquires it. The old holder is not stopped, and only its fenced writes are rejected.`,
      action: 'Release',
      isDangerous: true,
    })
  return html`
    <tr ...${highlightProps(isWanted)}>
      <td><b>${labelOf(key)}</b> ${kind === 'election' && html`<span class="hint">election</span>`}</td>
      <td>
        <${Holder} contender=${{ ...holder, account }} />
        ${possiblyWaitsFor && html`<div class="hint">${chainText(possiblyWaitsFor)}</div>`}
      </td>
      <td><span class="narrow hint">held at least </span>${duration(heldMs)}</td>
      <td>
        ${
          waiting === 0
            ? html`<span class="hint">no waiters</span>`
            : html`<button type="button" aria-expanded=${isOpen} onClick=${() => setOpen(!isOpen)}>
                ${kind === 'election' ? plural(waiting, 'candidate') : `${count(waiting)} waiting`}
              </button>`
        }
        ${isOpen && waiting > waiters.length && kind === 'lock' ? html`<${Queue} path=${path} lock=${lock} />` : contenderLines(waiters.slice(0, isOpen ? undefined : 1))}
        ${isOpen && waiting > waiters.length && kind === 'election' && html`<div class="hint">${`and ${count(waiting - waiters.length)} more`}</div>`}
      </td>
      <td><${TimeLeft} ms=${remainingMs} /></td>
      <td class="end">${!isForeign && html`<button type="button" onClick=${release}>Release</button>`}</td>
    </tr>
  `
}

const keyLink = (key: UiKey): ComponentChild => html`<a href=${`#/keys/?key=${encodeKey(key)}`}>${labelOf(key)}</a>`

function LeaseKeys({ lease: { id, keyCount } }: { lease: Lease }) {
  const { found = [], failure } = useFollowed((signal) => readLeaseKeys(id, signal), [keyCount])
  return html`<${Outdated} failure=${failure} />${found.slice(0, SHOWN).map((key) => html`<div>${keyLink(key)}</div>`)}`
}

async function revokeLease(id: string): Promise<void> {
  const keys = await readLeaseKeys(id)
  const names = `${keys.slice(0, 5).map(labelOf).join(', ')}${keys.length > 5 ? ', …' : ''}`
  await confirmAndDelete(`/v1/leases/${id}`, {
    title: 'Revoke this lease?',
    text: `This immediately deletes the lease and all its keys. It now has ${plural(keys.length, 'key')}: ${names}`,
    action: 'Revoke',
    isDangerous: true,
  })
}

function LeaseRow({ lease, soleKey }: { lease: Lease; soleKey: UiKey | undefined }) {
  const { id, ttlMs, remainingMs, keyCount, account } = lease
  const [isOpen, setOpen] = useState(false)
  const revoke = (): void => void revokeLease(id).catch((error: unknown) => notify(messageOf(error), { isError: true }))
  return html`
    <tr>
      <td class="number">${id}${account !== undefined && html`<div class="hint">${account}</div>`}</td>
      <td>
        ${
          soleKey === undefined
            ? html`<button type="button" aria-expanded=${isOpen} onClick=${() => setOpen(!isOpen)}>
                  ${plural(keyCount, 'key')}
                </button>
                ${isOpen && html`<${LeaseKeys} lease=${lease} />`}`
            : keyLink(soleKey)
        }
      </td>
      <td><span class="narrow">TTL </span>${duration(ttlMs)}</td>
      <td><${TimeLeft} ms=${remainingMs} /></td>
      <td class="end"><button type="button" onClick=${revoke}>Revoke</button></td>
    </tr>
  `
}
