// The store of the outcome test: a real node, and a record of which call has caused each of its changes.
//
// Every call has a number, and its writes carry that number: as a mark in a value, key or owner, as the amount of an
// addition, or in a TTL. The number 0 belongs to the test's own writes.
import { expect } from 'vitest'
import { NO_CONDITION } from '../../../src/api/commands.ts'
import { ALL_KEYS } from '../../../src/api/ranges.ts'
import { MemoryServer } from '../../../src/server/embed/memory-server.ts'
import type { VirtualClock } from '../../../src/testing/virtual-clock.ts'
import { startPausedNode } from '../../support/observed-node.ts'
import { Reader } from '../../support/watch-reader.ts'

/** No encoding of a request changes a mark. */
export const markOf = (id: number): string => `call${id}x`
export const idsIn = (text: string): number[] => Array.from(text.matchAll(/call(\d+)x/g), ([, id]) => Number(id))

/** The TTL of a lease exceeds this by the number of its call. */
export const LEASE_TTL_MS = 60_000

/** A session cannot store a result that contains this. */
const PADDING = '.'.repeat(17_000)

/** Shortens a value for comparisons and messages. */
export const textOf = (entry?: { readonly value: Uint8Array }): string | undefined =>
  entry && Buffer.from(entry.value).toString().replace(PADDING, '...')

export interface KeyChange {
  readonly revision: number
  readonly key: string
  /** Undefined after a deletion. */
  readonly value: string | undefined
  readonly previous: string | undefined
}

function authorOf({ key, value, previous }: KeyChange): number | undefined {
  if (value === undefined) return idsIn(key)[0]
  return key.startsWith('sum/') ? Number(value) - Number(previous ?? 0) : idsIn(value).at(-1)
}

/** The node's own time stands still, so leases and sessions expire only when the test says so. */
export async function recordedStore(clock: VirtualClock) {
  const node = await startPausedNode()
  const server = new MemoryServer({
    node,
    nodeFor: () => node,
    versions: { release: 'test', node: 'test' },
    logger: { debug() {}, error: (fields) => expect.unreachable(String(fields.err)) },
    onAssertionFailure: (error) => expect.unreachable(error.message),
    after: (delayMs, callback) => clock.after(delayMs, callback),
    wallMs: clock.wallMs,
  })
  /** For each call, the changes of each revision at which it was applied. */
  const applications = new Map<number | undefined, KeyChange[][]>()
  const values = new Map<string, string | undefined>()
  const reader = new Reader()
  reader.onEvents = (revision, events) => {
    const changes = events.map(({ kind, entry }) => {
      const { key } = entry
      const change = { revision, key, value: kind === 'put' ? textOf(entry) : undefined, previous: values.get(key) }
      values.set(key, change.value)
      return change
    })
    for (const id of new Set(changes.map(authorOf)))
      applications.set(id, [...(applications.get(id) ?? []), changes.filter((change) => authorOf(change) === id)])
    return true
  }
  const from = { fromRevision: node.revision + 1, wantsInitial: false, wantsPrevious: false }
  node.real.unrestricted.watch({ range: ALL_KEYS, ...from, only: undefined, timeoutMs: 5_000 }, reader)

  /** Keeps the simulated time from passing while the node works. */
  function whileBusy<T>(work: Promise<T>, turnsMax = Infinity): Promise<T> {
    let turnsLeft = turnsMax
    const hold = (): void => clock.soon(() => turnsLeft-- > 0 && hold())
    hold()
    return work.finally(() => (turnsLeft = 0))
  }
  const apply = (command) => whileBusy(node.apply(command))
  let puts = 0

  return {
    node,
    apply,
    whileBusy,
    applicationsOf: (id: number) => applications.get(id) ?? [],
    /** Writes a key as another client would, each time with another value. */
    put: (key: string, isLarge: boolean, lease?: string) => {
      const value = Buffer.from(markOf(0) + ++puts + (isLarge ? PADDING : ''))
      return apply({ op: 'put', key, value, contentType: '', condition: NO_CONDITION, wantsPrevious: false, lease })
    },
    serve(request) {
      const response = new Promise<{ status: number; headers: object; body: Buffer }>((resolve) => {
        const chunks = []
        let head
        server.serve(request, {
          onHead: (status, headers) => (head = { status, headers }),
          onChunk: (bytes) => chunks.push(bytes) > 0,
          onEnd: () => resolve({ ...head, body: Buffer.concat(chunks) }),
          onBreak() {},
        })
      })
      // A long poll or a held renewal needs the time to pass.
      return whileBusy(response, 20)
    },
  }
}

export type RecordedStore = Awaited<ReturnType<typeof recordedStore>>
