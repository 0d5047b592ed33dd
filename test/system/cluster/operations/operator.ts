// The commands that an operator runs on stores. After exit code 0, each checks the command's goal on the store itself.
// The operator also remembers which stores should exist, and has their backups.
import { expect } from 'vitest'
import type { StoreList, StoreStatus } from '../../../../src/api/json/stores.ts'
import { until } from '../../../support/real-cluster.ts'
import { pauseFor } from '../../../support/scale.ts'
import { call } from '../../../support/store-cluster.ts'
import { type BackupContent, Ledger } from './ledger.ts'
import { POLL_MS, type Site } from './site.ts'

export interface Backup extends BackupContent {
  readonly file: string
  /** The machines of the cluster at the time. */
  readonly machines: readonly string[]
}

export interface KnownStore {
  readonly offset: number
  readonly ledger: Ledger
}

/** The first line that `quorate restore --json` prints. */
export interface Restored {
  readonly id: string
  readonly revision: number
}

export const firstJson = (stdout: string) => JSON.parse(stdout.split('\n')[0])

export class Operator {
  readonly site: Site
  readonly main: Ledger
  /** The stores that should exist, besides `main`. */
  readonly stores = new Map<string, KnownStore>()
  /** By the name of the store. They outlive it. */
  readonly backups = new Map<string, Backup[]>()

  constructor(site: Site) {
    this.site = site
    this.main = new Ledger('main', () => site.urls(0))
  }

  get ledgers(): Ledger[] {
    return [this.main, ...[...this.stores.values()].map(({ ledger }) => ledger)]
  }

  /** Polls the current list of stores until the condition returns a value. */
  untilList<T>(what: string, condition: (list: StoreList) => T | undefined | false): Promise<T> {
    let list: StoreList | undefined
    let turn = 0
    return until(
      () => `${what}; the last list was ${JSON.stringify(list)}`,
      async () => {
        if (turn++ > 0) await pauseFor(POLL_MS)
        this.site.checkRunning()
        const urls = this.site.urls(0)
        const response = await call<StoreList>('GET', `${urls[turn % urls.length]}/v1/stores`).catch(() => undefined)
        return response?.json?.current === true && condition((list = response.json))
      },
    )
  }

  async find(name: string): Promise<StoreStatus | undefined> {
    return (await this.untilList('main has a majority', ({ stores }) => stores)).find((store) => store.name === name)
  }

  async hostsOf(name: string): Promise<string[]> {
    return [...(await this.find(name)).machines].sort()
  }

  /** The machines that vote in a store. */
  async votersOf(name: string): Promise<string[]> {
    const members = await this.site.membersOf(this.stores.get(name).offset)
    return members.filter(({ kind }) => kind === 'voter').map((member) => member.name.slice(name.length + 1))
  }

  async backUp(name: string): Promise<Backup> {
    const earlier = this.backups.get(name) ?? []
    const file = `${name}-${earlier.length}.backup`
    const ledger = this.stores.get(name)?.ledger ?? this.main
    const content = await ledger.during(() => this.site.insist(['backup', file, '--store', name]))
    const backup = { ...content, file, machines: this.site.names }
    this.backups.set(name, [...earlier, backup])
    return backup
  }

  async create(name: string, flags: readonly string[] = []): Promise<void> {
    const exists = async (): Promise<boolean> => (await this.find(name)) !== undefined
    const { code } = await this.site.insist(['store', 'create', name, ...flags], exists)
    const { offset, machines, phase } = await this.find(name)
    if (code === 0) expect(phase, `the phase of ${name} after create`).toBe('running')
    this.#track(name, offset)
    expect(await this.votersOf(name), `the voters of ${name} after create`).toEqual(
      machines.toSorted((a, b) => (a < b ? -1 : 1)),
    )
    await this.backUp(name)
  }

  async move(name: string, from: string, to: string): Promise<void> {
    const expected = (await this.hostsOf(name)).map((machine) => (machine === from ? to : machine)).sort()
    await this.site.insist(['store', 'move', name, from, to])
    expect(await this.votersOf(name), `the voters of ${name} after move`).toEqual(expected)
  }

  async drop(name: string): Promise<void> {
    const { site } = this
    const store = this.stores.get(name)
    const { code } = await site.insist(['store', 'drop', name, '--yes'], async () => !(await this.find(name)))
    if (code === 0) {
      const running = site.undisturbed.flatMap((machine) => site.cluster.children({ store: name, machine }))
      expect(running, `the processes of ${name} after drop`).toEqual([])
    }
    await store?.ledger.stop()
    this.stores.delete(name)
  }

  /** The command that restores a store on a machine. */
  restoreCommand(name: string, { file }: Backup, machine: string): string[] {
    return ['restore', file, '--store', name, '--data-dir', machine, '--name', machine, '--replace', '--json']
  }

  async restore(name: string, backup: Backup, machine: string): Promise<void> {
    // The result is printed before the wait. From then on, the manual says not to repeat the command.
    const command = [...this.restoreCommand(name, backup, machine), '--wait']
    const { code, stdout } = await this.site.insist(command, async (result) => result.stdout !== '')
    const restored: Restored = firstJson(stdout)
    if (code !== 0) await this.untilRestored(name, restored)
    if (!this.stores.has(name)) this.#track(name, (await this.find(name)).offset)
    const { ledger } = this.stores.get(name)
    await ledger.recordRestore(backup, restored.revision)
    await ledger.check()
  }

  /** Waits as the manual says for a restore without --wait. */
  async untilRestored(name: string, { id }: Restored): Promise<void> {
    await this.untilList(`the restore ${id} of ${name} is complete`, ({ stores }) =>
      stores.some((store) => store.id === id && store.health === 'healthy'),
    )
  }

  #track(name: string, offset: number): void {
    this.stores.set(name, { offset, ledger: new Ledger(name, () => this.site.urls(offset)) })
  }
}
