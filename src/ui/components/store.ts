// Observable values that are shared between components, and hooks for subscribing and polling.
import { useEffect, useState } from 'preact/hooks'

export class Observable<T> {
  #value: T
  readonly #listeners = new Set<(value: T) => void>()

  constructor(value: T) {
    this.#value = value
  }

  get value(): T {
    return this.#value
  }

  set(value: T): void {
    if (Object.is(value, this.#value)) return
    this.#value = value
    for (const listener of this.#listeners) listener(value)
  }

  /** Returns a function that unsubscribes. */
  subscribe(listener: (value: T) => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }
}

/** Returns the current value and re-renders the component when it changes. */
export function useObservable<T>(store: Observable<T>): T {
  const [, render] = useState(store.value)
  useEffect(() => {
    // The value may have changed between the render and this effect.
    render(() => store.value)
    return store.subscribe((value) => render(() => value))
  }, [store])
  return store.value
}

/**
 * Polls while the component is mounted and the tab is visible. `work` runs immediately, and again `pauseMs` after each
 * run ends.
 */
export function usePolling(
  work: (signal: AbortSignal) => Promise<void>,
  pauseMs: number,
  inputs: readonly unknown[],
): void {
  useEffect(() => poll(work, pauseMs), inputs)
}

/**
 * Starts polling and returns a function that stops it. Polling pauses while the tab is hidden, and resumes immediately
 * when it becomes visible.
 */
export function poll(work: (signal: AbortSignal) => Promise<void>, pauseMs: number): () => void {
  const controller = new AbortController()
  const { signal } = controller
  let timer: ReturnType<typeof setTimeout> | undefined
  let isRunning = false
  const run = async (): Promise<void> => {
    clearTimeout(timer)
    if (isRunning || document.hidden || signal.aborted) return
    isRunning = true
    await work(signal).catch(() => {})
    isRunning = false
    if (!signal.aborted) timer = setTimeout(() => void run(), pauseMs)
  }
  document.addEventListener('visibilitychange', () => void run(), { signal })
  void run()
  return () => {
    controller.abort()
    clearTimeout(timer)
  }
}
