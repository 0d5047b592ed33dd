// A test replica: a state machine over a MapState. It receives encoded entries, as it would from a node's applier.
import { decodeEntry } from '../../src/api/codec/command-codec.ts'
import { NO_CONDITION, type Command, type DeleteCommand, type PutCommand } from '../../src/api/commands.ts'
import type { CommandResult } from '../../src/api/command-results.ts'
import type { EntryBatch } from '../../src/api/log-entries.ts'
import {
  initialMeta,
  KvStateMachine,
  type EntryEffects,
  type KeyChange,
  type CoordinationState,
  type KvMeta,
  type LockChange,
  type ReadSet,
} from '../../src/kv/index.ts'
import { encodeBatch } from '../api/command-codec-samples.ts'
import { MapState } from './map-state.ts'

export class Replica {
  readonly state: MapState
  machine: KvStateMachine
  readonly changes: KeyChange[] = []
  readonly lockChanges: LockChange[] = []
  /** The prefetches of the last entry, one per step. */
  reads: ReadSet[] = []
  /** Called at each pause of a long command. */
  onPause: () => void = () => {}

  constructor(state: MapState = new MapState(), meta: KvMeta = initialMeta()) {
    this.state = state
    this.machine = new KvStateMachine(meta, state.rowsReversed())
  }

  get meta(): KvMeta {
    return this.machine.meta
  }

  get coordination(): CoordinationState {
    return this.machine.coordination
  }

  /** Simulates a restart by reloading the tables from the rows. */
  restart(): void {
    this.machine = new KvStateMachine(this.meta, this.state.rowsReversed())
  }

  /** Applies one entry with one group. The time defaults to that of the previous entry. */
  entry(commands: readonly Command[], clusterTimeMs = 0): readonly CommandResult[] {
    const groups = commands.length === 0 ? [] : [{ tag: TAG, commands }]
    return this.apply(encodeBatch({ clusterTimeMs, groups })).results[0] ?? []
  }

  apply(data: Uint8Array): EntryEffects {
    return this.applyBatch(decodeEntry(data))
  }

  applyBatch(batch: EntryBatch): EntryEffects {
    this.reads = []
    const run = this.machine.begin(batch, { term: 1, index: this.meta.index + 1 }, this.state)
    for (let wanted = run.next(); wanted !== undefined; wanted = run.next()) {
      if (wanted === 'pause') this.onPause()
      else if (wanted === 'flush') this.state.flush()
      else {
        this.reads.push(wanted)
        this.state.fetch(wanted)
      }
      run.execute()
    }
    const applied = run.finish()
    this.state.endEntry()
    this.changes.push(...applied.changes)
    this.lockChanges.push(...applied.lockChanges)
    return applied
  }

  /** Applies one command in an entry of its own. */
  do(command: Command): CommandResult {
    return this.entry([command])[0]!
  }
}

const TAG = { member: '00000000000000a1', boot: 1, number: 0 }

export const put = (key: string, value: string, fields: Partial<PutCommand> = {}): PutCommand => ({
  op: 'put',
  key,
  value: Buffer.from(value, 'latin1'),
  contentType: '',
  condition: NO_CONDITION,
  wantsPrevious: false,
  ...fields,
})

export const deletion = (key: string, fields: Partial<DeleteCommand> = {}): DeleteCommand => ({
  op: 'delete',
  key,
  condition: NO_CONDITION,
  wantsPrevious: false,
  ...fields,
})

export const compact = (revision: number): Command => ({ op: 'compact', revision })
export const atRevision = (revision: number): PutCommand['condition'] => ({ kind: 'revision', revision })
