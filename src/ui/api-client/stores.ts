// Polls the list of stores. On the port of a store other than `main`, the list describes only that store.
import type { StoreList } from '../../api/json/stores.ts'
import { Observable, poll, useObservable } from '../components/store.ts'
import { json } from './request.ts'

/** The last response, or undefined before the first. `isOutdated` is set if a later request has failed. */
export const storeList = new Observable<(StoreList & { readonly isOutdated?: true }) | undefined>(undefined)

/** The store that serves this page. Unlike the list, it needs no token. */
export const ownStore = new Observable<StoreList['self'] | undefined>(undefined)

export const pollOwnStore = (): (() => void) =>
  poll(async (signal) => {
    if (ownStore.value !== undefined) return
    const headers = { Accept: 'application/json' }
    ownStore.set((await json<{ store?: StoreList['self'] }>('/', { headers, signal })).store)
  }, 5_000)

export const pollStores = (): (() => void) =>
  poll(async (signal) => {
    const last = storeList.value
    storeList.set(await json<StoreList>('/v1/stores', { signal }).catch(() => last && { ...last, isOutdated: true }))
  }, 5_000)

export const useIsMain = (): boolean => (useObservable(ownStore)?.offset ?? 0) === 0
