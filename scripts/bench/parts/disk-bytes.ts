// Measures the bytes written to the block device for each byte put, under uniform overwrites. They include the log, the
// state, compactions and the removal of history.
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import type { Reached } from '../goals.ts'
import { temporaryFolder } from '../cleanup.ts'
import { runClientLoad } from '../load/client-run.ts'
import { runGoLoad } from '../load/go-load.ts'
import type { LoadResult } from '../load/load-result.ts'
import { keyName } from '../load/requests.ts'
import { deviceBytesWritten } from '../measure.ts'
import type { RunningSystem, System } from '../systems/system.ts'
import { Attempts } from './attempt.ts'
import { fillKeys } from './drivers.ts'
import type { BenchContext, Part, PartResult } from './part.ts'

interface Sample {
  readonly system: string
  readonly valueBytes: number
  readonly puts: number
  readonly errors: string
  readonly deviceBytes: number
  /** The rate at which other programs wrote to the device before the load started. */
  readonly quietBytesPerSecond: number
  /** Bytes that one of the three nodes wrote per byte of key and value. */
  readonly perByte: number
}

const NODES = 3
const CLIENTS = 256
const SIZES = [
  { valueBytes: 128, id: 'disk-128' },
  { valueBytes: 1_024, id: 'disk-1024' },
] as const
/**
 * `fillBytes` is the amount to write before measuring, so that Quorate has started to recycle its log files. Until then
 * it zero-fills new files (96 MiB in total), which is a one-time cost that must not be counted.
 */
const FULL = { keys: 200_000, seconds: 30, fillBytes: 80 * 1024 ** 2 }
const SHORT = { keys: 10_000, seconds: 2, fillBytes: 0 }
/** Polling interval. The device is considered idle if less than QUIET_BYTES was written between two polls. */
const LOOK_MS = 500
const QUIET_BYTES = 256 * 1024
const LOOKS_MAX = 20

export const diskBytes: Part = {
  name: 'disk-bytes',
  runs: 'all',
  summary: 'bytes written to the block device for each byte put, with values of 128 bytes and 1 KiB',
  estimateSeconds: ({ isShort, etcd }) => (isShort ? 12 : 70) * (etcd === undefined ? 2 : 4),
  run,
}

async function run(context: BenchContext): Promise<PartResult> {
  const probe = temporaryFolder('device')
  const result: Omit<PartResult, 'tables' | 'goals' | 'raw' | 'notes'> = { title: 'Bytes on disk', charts: [] }
  if (deviceBytesWritten(probe) === undefined) {
    const notes = [`${probe} is not on a block device with counters (tmpfs, overlay): written bytes were not measured.`]
    return { ...result, tables: [], goals: [], raw: [], notes }
  }
  const attempts = new Attempts(context, 'disk-bytes')
  const samples: Sample[] = []
  for (const { valueBytes } of SIZES) {
    const reference = context.etcdLoad === undefined ? undefined : context.etcd
    for (const system of [context.quorate, reference]) {
      if (system === undefined) continue
      const what = `${system.name}, values of ${valueBytes} bytes`
      const sample = await attempts.make(what, () => measure(context, system, valueBytes))
      if (sample !== undefined) samples.push(sample)
    }
  }
  const { failures } = attempts
  return {
    ...result,
    tables: [table(samples)],
    goals: goals(samples),
    notes: notes(context, samples),
    failures,
    raw: samples,
  }
}

async function measure(context: BenchContext, system: System, valueBytes: number): Promise<Sample> {
  const { keys, seconds, fillBytes } = context.isShort ? SHORT : FULL
  context.progress(`${system.name}: ${keys} keys with values of ${valueBytes} bytes, then ${seconds} s of overwrites`)
  const dir = temporaryFolder(system.name.toLowerCase())
  const running = await system.start(dir, { nodes: NODES })
  try {
    const dialect = system === context.quorate ? 'quorate' : 'etcd'
    for (let written = 0; written <= fillBytes; written += keys * valueBytes) {
      await fillKeys(context, running, dialect, { keys, valueBytes })
    }
    const before = await settled(dir)
    const load = await drive(context, running, { isOurs: dialect === 'quorate', keys, valueBytes, seconds })
    const after = await settled(dir)
    const deviceBytes = after.bytes - before.bytes
    const putBytes = load.operations * (keyName(0).length + valueBytes)
    const sample: Sample = {
      system: system.name,
      valueBytes,
      puts: load.operations,
      errors: load.errors > 0 ? `${load.errors}: ${load.firstError}` : '',
      deviceBytes,
      quietBytesPerSecond: before.bytesPerSecond,
      perByte: deviceBytes / NODES / putBytes,
    }
    context.progress(
      `${system.name}, ${valueBytes} bytes: ${sample.perByte.toFixed(1)} bytes written for each byte put, on each node`,
    )
    return sample
  } finally {
    await running.stop()
  }
}

const drive = (
  context: BenchContext,
  { urls }: RunningSystem,
  options: { readonly isOurs: boolean; readonly keys: number; readonly valueBytes: number; readonly seconds: number },
): Promise<LoadResult> => {
  const { isOurs, ...rest } = options
  return isOurs
    ? runClientLoad({ endpoints: urls, kind: 'put', callers: CLIENTS, warmsUp: false, ...rest })
    : runGoLoad(context.etcdLoad!, { endpoints: [urls[0]!], op: 'put', clients: CLIENTS, ...rest })
}

/**
 * Flushes the page cache and waits for the device to become idle, up to LOOKS_MAX polls. Returns the device's byte
 * counter and the write rate during the last poll.
 */
async function settled(dir: string): Promise<{ readonly bytes: number; readonly bytesPerSecond: number }> {
  let bytes = await synced(dir)
  let written = 0
  for (let look = 0; look < LOOKS_MAX; look++) {
    const startMs = performance.now()
    await new Promise((resolve) => setTimeout(resolve, LOOK_MS))
    const now = await synced(dir)
    written = ((now - bytes) * 1_000) / (performance.now() - startMs)
    const isQuiet = now - bytes < QUIET_BYTES
    bytes = now
    if (isQuiet) break
  }
  return { bytes, bytesPerSecond: written }
}

/** Flushes the page cache, so that buffered writes are counted, and returns the device's byte counter. */
async function synced(dir: string): Promise<number> {
  await promisify(execFile)('sync')
  const bytes = deviceBytesWritten(dir)
  if (bytes === undefined) throw new Error(`the block device of ${dir} has disappeared`)
  return bytes
}

function table(samples: readonly Sample[]): PartResult['tables'][number] {
  return {
    title: `Bytes written to the device by one of ${NODES} nodes, for each byte of key (16) and value`,
    head: [
      'system',
      'value bytes',
      'puts',
      'MiB written by all nodes',
      'bytes for each byte put',
      'MiB a second before the load',
    ],
    rows: samples.map((sample) => [
      sample.system,
      String(sample.valueBytes),
      sample.puts.toLocaleString('en-US'),
      (sample.deviceBytes / 1024 ** 2).toFixed(0),
      sample.errors === '' ? sample.perByte.toFixed(1) : `errors: ${sample.errors}`,
      (sample.quietBytesPerSecond / 1024 ** 2).toFixed(2),
    ]),
  }
}

function goals(samples: readonly Sample[]): Reached[] {
  return SIZES.flatMap(({ valueBytes, id }) => {
    const at = (name: string): Sample | undefined =>
      samples.find((sample) => sample.system === name && sample.valueBytes === valueBytes && sample.errors === '')
    const [ours, theirs] = [at('Quorate'), at('etcd')]
    if (ours === undefined) return []
    const beside = theirs === undefined ? '' : `; etcd ${theirs.perByte.toFixed(1)}`
    return [{ id, value: ours.perByte, text: `${ours.perByte.toFixed(1)}${beside}` }]
  })
}

function notes(context: BenchContext, samples: readonly Sample[]): string[] {
  const notes = [
    'Counted at the block device, including the file system and its journal, because the kernel counters of a process are wrong for O_DSYNC writes. Writes of other programs count as well; the last column shows their rate before the load.',
  ]
  const busy = samples.some(({ quietBytesPerSecond }) => quietBytesPerSecond > QUIET_BYTES)
  if (busy)
    notes.push('Other programs wrote to the device before some of these measurements: the results are upper bounds.')
  if (context.etcdLoad === undefined) notes.push('etcd or its Go client is not installed: only Quorate was measured.')
  if (context.isShort) notes.push('In the short form the state is too small to include the cost of compactions.')
  return notes
}
