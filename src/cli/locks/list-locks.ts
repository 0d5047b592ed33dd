// `quorate locks`: lists the locks and elections that are held, with their waiters.
import { LocksAnswer, type ListedLock } from '../../api/json/held-locks.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import { readRequest } from '../../client/connection/requests.ts'
import { parserOf } from '../../client/connection/responses.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import type { CommonOptions } from '../shared/data-options.ts'
import { EXIT, printable, writeJson } from '../shared/output.ts'
import { readRoute } from '../shared/read-route.ts'
import { runCommand, type CommandContext } from '../shared/run-command.ts'
import { suggestedCommand, type ConnectionFlags } from '../shared/suggested-command.ts'
import { tableText } from '../shared/table.ts'
import { shortDuration } from '../shared/units.ts'

export const listLocks = (io: DataIo, options: CommonOptions): Promise<void> =>
  runCommand(io, options, async (context) => {
    const locks = await readLocks(context, options)
    await (options.json === true ? writeJson(io, { locks }) : write(io.stdout, describe(locks, options)))
    return EXIT.ok
  })

async function readLocks(context: CommandContext, options: CommonOptions): Promise<ListedLock[]> {
  // A lock that changes hands between two pages is on both.
  const locks = new Map<string, ListedLock>()
  for (let cursor: string | undefined = '0'; cursor !== undefined;) {
    const query: string[] = [`limit=${WIRE_LIMITS.pageEntriesMax}`, `cursor=${cursor}`]
    const page = await readRoute(context, options, readRequest('locks', '/v1/locks', parserOf(LocksAnswer), { query }))
    for (const lock of page.locks) locks.set(JSON.stringify([lock.kind, lock.name, lock.name64]), lock)
    cursor = page.cursor
  }
  return [...locks.values()]
}

const HEAD = ['NAME', 'KIND', 'HOLDER', 'ACCOUNT', 'HELD AT LEAST', 'WAITERS', 'LEASE']

const RISK = `The holder is not stopped, so it may still be working when the next one starts. Only its fenced writes are
rejected, and any keys of its lease are deleted. If possible, stop the holder instead.`

const omitted = (connection: ConnectionFlags): string =>
  "This list omits the permits of semaphores, read-write locks and the locks of etcd's clients, which are keys.\n" +
  `To see those: ${suggestedCommand(connection, ['get', '--prefix', 'NAME/', '--json'])}`

const nameOf = ({ name, name64 }: Pick<ListedLock, 'name' | 'name64'>): string => name ?? `base64url:${name64}`
/** The TypeScript client appends a random id. */
const ownerOf = ({ owner }: ListedLock['holder']): string => owner.replace(/\/[0-9a-f]{16}$/, '') || 'unnamed'

export function describe(locks: readonly ListedLock[], connection: ConnectionFlags): string {
  if (locks.length === 0) return `This account sees no held lock or election.\n${omitted(connection)}\n`
  const rows = locks.map((lock) => {
    const { kind, holder, account = null, heldMs, waiting } = lock
    return [nameOf(lock), kind, ownerOf(holder), account, shortDuration(heldMs), waiting, holder.lease]
  })
  const release = (lease: string): string => suggestedCommand(connection, ['lease', 'revoke', lease])
  const byName = new Map(locks.filter(({ kind }) => kind === 'lock').map((lock) => [nameOf(lock), lock]))
  const details = locks
    .filter(({ waiting, possiblyWaitsFor }) => waiting > 0 || possiblyWaitsFor !== undefined)
    .flatMap((lock) => detailsOf(lock, byName).concat(`  to release it: ${release(lock.holder.lease)}`, ''))
  const lines = [...details, `To release a lock: ${release('LEASE')}`]
  return `${tableText(HEAD, rows)}\n${lines.map(printable).join('\n')}\n${RISK}\n\n${omitted(connection)}\n`
}

function detailsOf(lock: ListedLock, byName: ReadonlyMap<string, ListedLock>): string[] {
  const { waiters, waiting, holder, possiblyWaitsFor: awaited } = lock
  const lines = waiters.map(({ account, waitedMs, ...waiter }) => {
    const who = account === undefined ? ownerOf(waiter) : `${ownerOf(waiter)} (account ${account})`
    return `  ${who} has waited at least ${shortDuration(waitedMs)}`
  })
  if (waiting > waiters.length) lines.push(`  waiters that are not listed: ${waiting - waiters.length}`)
  if (awaited !== undefined) {
    const next = byName.get(nameOf(awaited))
    const heldBy = next === undefined ? '' : `, which ${ownerOf(next.holder)} holds`
    lines.push(
      `  possible chain: the holder's process has waited at least ${shortDuration(awaited.waitedMs)} for ${nameOf(awaited)}${heldBy}`,
      '  that wait may belong to an unrelated caller in the same process',
    )
  }
  return [`${nameOf(lock)} is held by ${ownerOf(holder)}`, ...lines]
}
