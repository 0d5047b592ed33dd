// A state database with an applier, for tests that need the real state machine on real storage.
import { initialMeta, recordHash, rowHash } from '../../../src/kv/index.ts'
import { Applier } from '../../../src/node/driver/applier.ts'
import { encodeBatch } from '../../api/command-codec-samples.ts'
import { CONFIGURATION, realClock } from './support.ts'

const TAG = { member: '00000000000000a1', boot: 1, number: 0 }

export const entryOf = (commands, clusterTimeMs = 0, more = {}) =>
  encodeBatch({ clusterTimeMs, ...more, groups: [{ tag: TAG, commands }] })

export const KV_OPTIONS = {
  recordDigest: recordHash,
  rowDigest: rowHash,
  initial: { configuration: CONFIGURATION, meta: initialMeta() },
}

export class AppliedState {
  isAwaited = true
  clusterTimeMs = 0
  #done

  constructor(states) {
    this.store = states.current
    this.applier = new Applier(realClock, this.store, {
      awaitedBytes: () => (this.isAwaited ? Infinity : 0),
      onApplied: ({ results }) => this.#done.resolve(results[0]),
      onProgress: () => {},
      fail: (error) => this.#done.reject(error),
    })
  }

  static async open(fixture, limits = {}) {
    return new AppliedState(await fixture.open({ ...KV_OPTIONS, ...limits }))
  }

  /** Applies one entry, and returns its results. */
  apply(commands) {
    return this.applyEntry(entryOf(commands, this.clusterTimeMs))
  }

  async applyEntry(data) {
    this.#done = Promise.withResolvers()
    this.applier.enqueue([{ term: 1, index: this.store.meta.index + 1, kind: 'normal', data }])
    try {
      return await this.#done.promise
    } finally {
      this.#done = undefined
    }
  }
}
