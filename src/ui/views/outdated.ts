// How a view follows the cluster, and how it says that it does not.
import { useMemo, useState } from 'preact/hooks'
import { messageOf } from '../../lib/errors.ts'
import { html } from '../components/html.ts'
import { useObservable, usePolling } from '../components/store.ts'
import { useHealth } from '../api-client/health.ts'
import { isNodeStatus, storeRevision } from '../api-client/request.ts'

/** `doctor` would report a page whose requests are rejected more often. */
export const REJECTED_PAUSE_MS = 15_000

interface Followed<T> {
  /** The last result. Undefined until there is one. */
  readonly found: T | undefined
  /** The error of the last read. Empty if there was none. */
  readonly failure: string
}

/** Reads repeatedly, and immediately when an input changes. */
export function useFollowed<T>(
  read: (signal: AbortSignal) => Promise<T>,
  inputs: readonly unknown[],
  pauseMs = 2_000,
): Followed<T> {
  const [followed, setFollowed] = useState<Followed<T>>({ found: undefined, failure: '' })
  const follow = async (signal: AbortSignal): Promise<void> => {
    const next = await read(signal).then(
      (found) => ({ found, failure: '', isDenied: false }),
      (error: unknown) => ({ failure: messageOf(error), isDenied: isNodeStatus(error, 403) }),
    )
    if (!signal.aborted) setFollowed((last) => ({ ...last, ...next }))
    if (next.isDenied) await new Promise((resolve) => setTimeout(resolve, REJECTED_PAUSE_MS))
  }
  usePolling(follow, pauseMs, inputs)
  return followed
}

/** Whether the store has changed since an input did. It is for data that is too costly to read repeatedly. */
export function useIsBehind(inputs: readonly unknown[]): boolean {
  const revision = useObservable(storeRevision)
  return revision !== useMemo(() => revision, [...inputs, revision === undefined])
}

interface OutdatedProps {
  /** Why the data could not be read again. Empty if it could. */
  readonly failure: string
  readonly isBehind?: boolean
  readonly onRefresh?: () => void
}

export function Outdated({ failure, isBehind = false, onRefresh }: OutdatedProps) {
  // If the node is unreachable, the banner already says so.
  if (useHealth().failure !== undefined || (failure === '' && !isBehind)) return null
  return html`<p class=${failure === '' ? 'strip outdated' : 'strip outdated warning'} role="status">
    <span>${`This may be out of date. ${failure || 'The store has changed since it was read.'}`}</span>
    ${onRefresh !== undefined && html`<button type="button" onClick=${onRefresh}>Refresh</button>`}
  </p>`
}
