// A state and log that stand in for a node as the scheduler's source. It keeps a model of the contents at each
// revision.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { systemClock } from '../../../src/system-clock.ts'
import type { AuthChange } from '../../../src/api/auth.ts'
import { CLUSTER_VERSION_MAX } from '../../../src/api/cluster-version.ts'
import { encodeCommand, encodeEntry } from '../../../src/api/codec/command-codec.ts'
import { NO_CONDITION, type Command } from '../../../src/api/commands.ts'
import { ALL_KEYS } from '../../../src/api/ranges.ts'
import type { BackupSource } from '../../../src/backup/schedule/scheduler.ts'
import { recordHash, rowHash } from '../../../src/kv/digest.ts'
import { initialMeta } from '../../../src/kv/index.ts'
import { ByteWriter } from '../../../src/lib/bytes.ts'
import { hashToHex } from '../../../src/lib/hash.ts'
import type { Logger, StateStorage } from '../../../src/node/ports.ts'
import { StateCopies } from '../../../src/node/reads/state-copies.ts'
import type { LogEntry } from '../../../src/raft/index.ts'
import { Replay } from '../../../src/restore/replay.ts'
import { openStateStorage } from '../../../src/storage/state-db/index.ts'

const CLUSTER_ID = '00000000000000aa'
const MEMBER = '0000000000000001'

export const quiet: Logger = { debug() {}, info() {}, warn() {}, error() {} }

export function temporaryDirectory(): string {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-archive-'))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

export const openStates = (directory: string): Promise<StateStorage> =>
  openStateStorage({
    directory,
    initial: {
      configuration: {
        confState: { voters: [MEMBER], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false },
        members: [{ id: MEMBER, name: 'n1', peer: '127.0.0.1:1' }],
      },
      meta: initialMeta(),
    },
    recordDigest: recordHash,
    rowDigest: rowHash,
    logger: quiet,
    clock: systemClock,
  })

type Content = Readonly<Record<string, string>>

export class TestSource implements BackupSource {
  readonly log: LogEntry[] = []
  /** The digest after each entry. */
  readonly digests: string[] = []
  /** The contents after each write. */
  readonly model: { readonly revision: number; readonly atMs: number; readonly content: Content }[] = []
  /** The contents at each revision. */
  readonly contents = new Map<number, Content>([[1, {}]])
  hasDuty = true
  /** Entries up to this index have been compacted. */
  compactedIndex = 0
  life = 'a1'
  /** The source of entry timestamps. */
  clusterTimeMs = (): number => Date.now()
  /** The leader's wall clock. Entries have no stamp unless it is set, as before cluster version 5. */
  wallMs: (() => number) | undefined
  readonly #states: StateStorage
  readonly #replay: Replay
  readonly #copies: StateCopies

  private constructor(states: StateStorage) {
    this.#states = states
    this.#replay = new Replay(states.current, systemClock)
    this.#copies = new StateCopies(
      { confirm: (_, done) => done({ revision: states.current.meta.revision, stalenessMs: 0 }) },
      states,
    )
  }

  static async open(): Promise<TestSource> {
    const states = await openStates(temporaryDirectory())
    onTestFinished(() => states.current.close())
    return new TestSource(states)
  }

  get revision(): number {
    return this.#states.current.meta.revision
  }

  /** Writes one entry. An undefined value deletes the key. */
  async write(changes: Readonly<Record<string, string | undefined>>): Promise<void> {
    const atMs = this.clusterTimeMs()
    const groups = Object.entries(changes).map(([key, value], number) => {
      const command: Command =
        value === undefined
          ? { op: 'delete', key, condition: NO_CONDITION, wantsPrevious: false }
          : {
              op: 'put',
              key,
              value: Buffer.from(value),
              contentType: '',
              condition: NO_CONDITION,
              wantsPrevious: false,
            }
      const body = new ByteWriter()
      encodeCommand(body, command)
      return { tag: { member: MEMBER, boot: 1, number: this.log.length * 100 + number }, body: body.finish() }
    })
    const data = encodeEntry({ clusterTimeMs: atMs, wallMs: this.wallMs?.(), groups })
    await this.#append('normal', data)
    const content = { ...this.model.at(-1)?.content }
    for (const [key, value] of Object.entries(changes)) {
      if (value === undefined && !(key in content)) continue
      if (value === undefined) delete content[key]
      else content[key] = value
      this.contents.set(this.contents.size + 1, { ...content })
    }
    this.model.push({ revision: this.revision, atMs, content })
  }

  /** Also raises the cluster version, which accounts need. */
  async changeAuth(changes: readonly AuthChange[]): Promise<void> {
    const command: Command = { op: 'auth', isFirst: false, changes }
    for (const one of [{ op: 'raise-version', version: CLUSTER_VERSION_MAX } as const, command]) {
      const body = new ByteWriter()
      encodeCommand(body, one)
      const groups = [{ tag: { member: MEMBER, boot: 0, number: 0 }, body: body.finish() }]
      await this.#append('normal', encodeEntry({ clusterTimeMs: this.clusterTimeMs(), groups }))
    }
  }

  writeNoOp(): Promise<void> {
    return this.#append('no-op', Buffer.alloc(0))
  }

  async #append(kind: LogEntry['kind'], data: Uint8Array): Promise<void> {
    const entry: LogEntry = { term: 1, index: this.log.length + 1, kind, data }
    this.log.push(entry)
    await this.#replay.apply([entry])
    this.digests.push(hashToHex(this.#states.current.meta.digest.live))
  }

  identity() {
    return { name: 'n1', clusterId: CLUSTER_ID, life: this.life }
  }

  claimBackupAssignment(): Promise<boolean> {
    return Promise.resolve(this.hasDuty)
  }

  copyState(timeoutMs: number) {
    return this.#copies.make(timeoutMs, this.clusterTimeMs)
  }

  copyOwnState() {
    return this.#copies.make(undefined, this.clusterTimeMs)
  }

  summarizeOwnState() {
    return this.#copies.summarizeOwn()
  }

  summarizeState(timeoutMs: number) {
    return this.#copies.summarize(timeoutMs)
  }

  lastPurgeIndex(): number {
    return this.#states.current.purges.lastIndex
  }

  hasHadKeys(): boolean {
    return this.revision > 1
  }

  copyLog(index: number) {
    const read = ({ first, last }: { first: number; last: number }) =>
      Promise.resolve(
        first <= this.compactedIndex
          ? undefined
          : { prev: { term: 1, index: first - 1 }, entries: this.log.slice(first - 1, last) },
      )
    return this.#copies.log({ read }, index, this.clusterTimeMs())
  }
}

/** Reads all keys from a node's data directory. */
export async function contentOf(dataDir: string): Promise<Content> {
  const { current } = await openStates(`${dataDir}/groups/0`)
  const view = current.openView()
  try {
    const query = { range: ALL_KEYS, revision: view.revision, reverse: false, itemsMax: 1_000, bytesMax: 1e9 }
    const { items } = await view.list({ ...query, separator: undefined })
    return Object.fromEntries(
      items.flatMap((item) =>
        item.kind === 'record' ? [[item.record.key, Buffer.from(item.record.value ?? []).toString()]] : [],
      ),
    )
  } finally {
    await view.close()
    await current.close()
  }
}
