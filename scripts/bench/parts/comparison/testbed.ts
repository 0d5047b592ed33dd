// The clusters of a comparison, and the loads that each generator can put on them.
import { request } from 'undici'
import { removeFolder, temporaryFolder } from '../../cleanup.ts'
import { fillEtcd, fillQuorate, type DataSet } from '../../load/fill.ts'
import { runGoLoad, type GoLoadOptions } from '../../load/go-load.ts'
import type { LoadResult } from '../../load/load-result.ts'
import type { Dialect } from '../../load/requests.ts'
import { runWrk, WRK_INSTALL, type WrkOptions } from '../../load/wrk.ts'
import type { RunningSystem, System } from '../../systems/system.ts'
import type { BenchContext } from '../part.ts'

/**
 * Unmeasured load before each measurement. An idle server starts slowly, because the machine may have reclaimed its
 * memory.
 */
export const LEAD_IN_SECONDS = 1

export interface Subject {
  readonly name: string
  readonly system: RunningSystem
  /** Undefined for a server whose histories are not checked. */
  readonly dialect: Dialect | undefined
}

export interface Pass {
  /** The leader comes first. */
  readonly urls: readonly string[]
  readonly seconds: number
  readonly seed: number
  /** Whether an unmeasured run comes first. */
  readonly hasLeadIn: boolean
  /** Given if the pass is measured. Awaited after the lead-in, when the measurement starts. */
  readonly onStart?: () => Promise<void>
  /** Ends the measurement, if unmeasured work follows it. By default it ends when `drive` resolves. */
  readonly onEnd?: () => void
}

/** One load on one cluster. Several rows of a table can share a trial, which is then measured once in each round. */
export interface Trial {
  readonly subject: Subject
  readonly generator: string
  /** Whether every operation must create a revision. A measurement that creates fewer is invalid. */
  readonly isWrite: boolean
  drive(pass: Pass): Promise<LoadResult>
  /** If defined, each measurement is taken on a cluster of its own, which exists while `measure` runs. */
  readonly onNewCluster?: (<T>(measure: (trial: Trial) => Promise<T>) => Promise<T>) | undefined
}

const ETCD_INSTALL = 'apt-get install etcd-server golang-go golang-etcd-server-dev'

type WrkLoad = Omit<WrkOptions, 'folder' | 'url' | 'seconds' | 'seed' | keyof DataSet>
type GoLoad = Omit<GoLoadOptions, 'endpoint'>

/** Trials are undefined if their store or their generator is not installed. */
export class Testbed {
  /** A temporary directory for the generators' input. */
  readonly folder = temporaryFolder('requests')
  readonly subjects: Subject[] = []
  readonly #context: BenchContext
  readonly #data: DataSet

  constructor(context: BenchContext, data: DataSet) {
    this.#context = context
    this.#data = data
  }

  /** Starts three nodes. If the store has a dialect, it is filled with the keys. */
  async start(store: System | undefined, dialect?: Dialect): Promise<Subject | undefined> {
    if (store === undefined) return undefined
    this.#context.progress(`starting ${store.name}`)
    const subject = { name: store.name, dialect, system: await store.start(temporaryFolder('store'), { nodes: 3 }) }
    this.subjects.push(subject)
    await this.writeKeys(subject, this.#data.keys)
    return subject
  }

  /** Writes the first `keys` keys. */
  async writeKeys({ dialect, system }: Subject, keys: number): Promise<void> {
    const data = { ...this.#data, keys }
    if (dialect === 'quorate') await fillQuorate(system.urls, data)
    if (dialect === 'etcd') await fillEtcd(this.#context.etcdLoad!, system.urls[0]!, data)
  }

  /** Starts and fills Quorate, etcd and the baseline. */
  async startStores(): Promise<Record<'ours' | 'etcd' | 'baseline', Subject | undefined>> {
    return {
      ours: await this.start(this.#context.quorate, 'quorate'),
      etcd: await this.start(this.#context.etcd, 'etcd'),
      baseline: await this.start(this.#context.baseline, 'quorate'),
    }
  }

  async stop(): Promise<void> {
    await Promise.all(this.subjects.map(({ system }) => system.stop()))
    removeFolder(this.folder)
  }

  wrk(subject: Subject | undefined, load: WrkLoad): Trial | undefined {
    if (subject === undefined || !this.#context.hasWrk) return undefined
    const drive = withLeadIn(({ urls, seconds, seed }) =>
      runWrk({ ...this.#data, ...load, folder: this.folder, url: urls[0]!, seconds, seed }),
    )
    return { subject, generator: 'wrk', isWrite: load.kind === 'put', drive }
  }

  /** Uses etcd's Go client and the leader. */
  go(subject: Subject | undefined, load: GoLoad): Trial | undefined {
    const path = this.#context.etcdLoad
    if (subject === undefined || path === undefined) return undefined
    const drive = withLeadIn(({ urls, seconds, seed }) =>
      runGoLoad(path, { ...this.#data, ...load, endpoint: urls[0]!, seconds, seed, timeoutMs: 10_000 }),
    )
    return { subject, generator: 'Go client', isWrite: load.op.startsWith('put'), drive }
  }
}

/** Names the missing packages and how to install them. */
export function absences({ hasWrk, etcd }: BenchContext): string[] {
  const notes = hasWrk ? [] : [`wrk is not installed (Debian: ${WRK_INSTALL}): HTTP was not measured.`]
  if (etcd === undefined)
    notes.push(`etcd was not measured: it was excluded, or it or its Go client is missing (Debian: ${ETCD_INSTALL}).`)
  return notes
}

const withLeadIn =
  (load: Trial['drive']): Trial['drive'] =>
  async (pass) => {
    if (pass.hasLeadIn) await load({ ...pass, seconds: LEAD_IN_SECONDS })
    await pass.onStart?.()
    return await load(pass)
  }

/** Returns the revision of a node's state. */
export async function revisionOf(url: string, dialect: Dialect): Promise<number> {
  if (dialect === 'quorate') {
    const { body } = await request(`${url}/v1/status`)
    return ((await body.json()) as { readonly revision: number }).revision
  }
  const { body } = await request(`${url}/v3/maintenance/status`, { method: 'POST', body: '{}' })
  return Number(((await body.json()) as { readonly header: { readonly revision: string } }).header.revision)
}
