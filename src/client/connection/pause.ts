// A sleep on the client's clock that resolves early if the signal is aborted.
import type { CallContext } from './call-context.ts'
import type { RoutineTimer } from './transport.ts'

export function pause(
  { clock, abortListeners }: Pick<CallContext, 'clock' | 'abortListeners'>,
  ms: number,
  signal: AbortSignal | undefined,
  routine?: RoutineTimer,
): Promise<void> {
  if (signal?.aborted === true) return Promise.resolve()
  return new Promise((resolve) => {
    const end = (): void => {
      timer.cancel()
      unlisten?.()
      resolve()
    }
    const timer = clock.after(ms, end, routine)
    const unlisten = signal === undefined ? undefined : abortListeners.add(signal, end)
  })
}
