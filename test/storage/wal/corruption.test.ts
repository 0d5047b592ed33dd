// Flips bits in every field of every kind of frame and of the vote file. Recovery must either fail and name the
// location, or succeed because the bit is irrelevant or lies in the last write, which looks like a torn write.
import { beforeAll, describe, expect, test } from 'vitest'

import { CorruptionError, DataDirectoryError } from '../../../src/storage/errors.ts'
import { SimulatedFileSystem } from '../../../src/testing/simulated-file-system.ts'
import { FRAME_HEADER_BYTES, paddedFrameBytes, readFrameHeader } from '../../../src/storage/wal/frame.ts'
import { contentOf, entries, hardState, NODE_A, NODE_B, openOn, withLog, write, type Content } from '../support.ts'
import { expectedContents, HISTORY, runHistory, sameLog, sameVote, SEGMENT_BYTES } from './history.ts'

const options = { segmentBytes: SEGMENT_BYTES }

interface FrameOnDisk {
  readonly path: string
  readonly offset: number
  readonly bodyBytes: number
  readonly isStart: boolean
  readonly writeNumber: number
}

/** Returns the live frames of a disk in write order. */
function framesOf(disk: SimulatedFileSystem): FrameOnDisk[] {
  const frames: FrameOnDisk[] = []
  for (const path of disk.paths().filter((name) => name.startsWith('/log/'))) {
    const content = disk.content(path)
    const start = readFrameHeader(content, 0)
    if (start.kind !== 'valid') continue
    for (let offset = 0; ;) {
      const reading = readFrameHeader(content, offset)
      if (reading.kind !== 'valid' || reading.header.epoch !== start.header.epoch) break
      const { bodyBytes, kind, writeNumber } = reading.header
      frames.push({ path, offset, bodyBytes, isStart: kind === 'segment', writeNumber })
      offset += paddedFrameBytes(bodyBytes)
    }
  }
  return frames.sort((a, b) => a.writeNumber - b.writeNumber || Number(b.isStart) - Number(a.isStart))
}

type Outcome = { kind: 'refused'; error: Error } | { kind: 'opened'; content: Content }

async function outcomeOf(disk: SimulatedFileSystem): Promise<Outcome> {
  try {
    return { kind: 'opened', content: await withLog(disk, contentOf, options) }
  } catch (error) {
    expect(error instanceof CorruptionError || error instanceof DataDirectoryError, String(error)).toBe(true)
    return { kind: 'refused', error: error as Error }
  }
}

let disk: SimulatedFileSystem
let frames: FrameOnDisk[]
let whole: Content
let beforeLast: Content

beforeAll(async () => {
  disk = new SimulatedFileSystem()
  await withLog(disk, (log) => runHistory(log), options)
  frames = framesOf(disk)
  const contents = await expectedContents()
  whole = contents.at(-1)!
  beforeLast = contents.at(-2)!
  expect(new Set(frames.map(({ path }) => path)).size).toBeGreaterThan(1)
})

async function flipped(path: string, byte: number, bit: number): Promise<Outcome> {
  const damaged = disk.clone()
  damaged.flipBit(path, byte, bit)
  return outcomeOf(damaged)
}

describe('a flipped bit', () => {
  const fields: readonly [string, number][] = [
    ['magic', 0],
    ['format', 4],
    ['kind', 5],
    ['reserved', 6],
    ['epoch', 8],
    ['write number', 16],
    ['length', 24],
    ['body checksum', 28],
    ['position', 32],
    ['header checksum', 36],
    ['body', FRAME_HEADER_BYTES],
  ]
  test.each(fields)('in the %s of a frame that another write follows fails recovery', async (_, at) => {
    const last = frames.at(-1)!
    for (const frame of frames.filter(({ writeNumber }) => writeNumber < last.writeNumber)) {
      const outcome = await flipped(frame.path, frame.offset + at, frame.offset % 8)
      // If a segment's only write is not needed, its start frame holds nothing that the next one lacks.
      const isHarmless = outcome.kind === 'opened' && sameLog(outcome.content, whole)
      expect(isHarmless || outcome.kind === 'refused', `${frame.path} at ${frame.offset}`).toBe(true)
      if (!frame.isStart) expect(outcome.kind, `${frame.path} at ${frame.offset}`).toBe('refused')
    }
  })

  test.each(fields)('in the %s of the last frame truncates only that frame', async (_, at) => {
    const frame = frames.at(-1)!
    const outcome = await flipped(frame.path, frame.offset + at, 3)
    expect(outcome.kind).toBe('opened')
    if (outcome.kind === 'opened') expect(sameLog(outcome.content, beforeLast)).toBe(true)
  })

  test('in the last frame does not lose its vote, which the vote file also has', async () => {
    const frame = frames.at(-1)!
    const outcome = await flipped(frame.path, frame.offset + 28, 0)
    if (outcome.kind === 'opened') expect(sameVote(outcome.content.hardState, whole.hardState)).toBe(true)
  })

  test('anywhere in a live segment never yields wrong data', async () => {
    let refused = 0
    for (const path of new Set(frames.map((frame) => frame.path))) {
      for (let byte = 3; byte < SEGMENT_BYTES; byte += 41) {
        const outcome = await flipped(path, byte, byte % 8)
        if (outcome.kind === 'refused') refused++
        else
          expect(sameLog(outcome.content, whole) || sameLog(outcome.content, beforeLast), `${path} ${byte}`).toBe(true)
      }
    }
    expect(refused).toBeGreaterThan(20)
  })

  test('produces an error that names the file, the offset and the remedy', async () => {
    const frame = frames.find((candidate) => !candidate.isStart)!
    const outcome = await flipped(frame.path, frame.offset + FRAME_HEADER_BYTES, 0)
    expect(outcome.kind === 'refused' && outcome.error).toMatchObject({ file: frame.path, offset: frame.offset })
    expect(String(outcome.kind === 'refused' && outcome.error)).toMatch(
      /for analysis.* Never start it from an older copy/,
    )
  })

  test('in an open log is detected when the entries are read, and fails the log', async () => {
    const running = new SimulatedFileSystem()
    const log = await openOn(running, options)
    await log.append(write({ entries: entries(1, 3, 1) }))
    const frame = framesOf(running).at(-1)!
    running.flipBit(frame.path, frame.offset + 60, 1)
    await expect(log.read({ first: 1, last: 3, bytesMax: 1000 })).rejects.toThrow(/damaged/)
    await expect(log.append(write({ entries: entries(4, 4, 1) }))).rejects.toThrow(/earlier failure/)
    await log.close()
  })
})

describe('corruption of whole files', () => {
  test('rejects missing, duplicated and foreign segments', async () => {
    const paths = [...new Set(frames.map(({ path }) => path))]
    const duplicated = disk.clone()
    duplicated.plant('/log/copy', duplicated.content(paths.at(-1)!))
    expect((await outcomeOf(duplicated)).kind).toBe('refused')

    const needed = new SimulatedFileSystem()
    await withLog(needed, (log) => runHistory(log, HISTORY.slice(0, 7)), options)
    const first = framesOf(needed)[0]!.path
    await needed.remove(first)
    const outcome = await outcomeOf(needed)
    expect(outcome.kind === 'refused' && outcome.error).toMatchObject({ file: first, offset: undefined })
    expect(String(outcome.kind === 'refused' && outcome.error)).toMatch(
      /segment 1 of the log is missing, .* the entries 1 to \d+\./,
    )
  })

  test('rejects a segment that continues other entries with the same write numbers', async () => {
    const [own, other] = [new SimulatedFileSystem(), new SimulatedFileSystem()]
    for (const [copy, salt] of [[own, 'a'] as const, [other, 'b'] as const]) {
      const append = async (log) => {
        for (const first of [1, 4])
          await log.append(
            write({ hardState: hardState(1), entries: entries(first, first + 2, 1, { bytes: 2_000, salt }) }),
          )
      }
      await withLog(copy, append, { ...options, seed: 'equal epochs' })
    }
    const [first, last] = [framesOf(own)[0]!.path, framesOf(own).at(-1)!.path]
    expect(last).not.toBe(first)
    own.plant(last, other.content(last))
    expect(await outcomeOf(own)).toMatchObject({ kind: 'refused', error: { file: first } })
  })

  test('names the needed segment whose start frame is corrupt, not its successor', async () => {
    const needed = new SimulatedFileSystem()
    await withLog(needed, (log) => runHistory(log, HISTORY.slice(0, 7)), options)
    const first = framesOf(needed)[0]!.path
    needed.flipBit(first, 3, 1)
    const outcome = await outcomeOf(needed)
    expect(outcome.kind === 'refused' && outcome.error).toMatchObject({ file: first, offset: 0 })
  })

  test('rejects a missing log if the vote file has a vote', async () => {
    const emptied = disk.clone()
    for (const path of emptied.paths().filter((name) => name.startsWith('/log/'))) await emptied.remove(path)
    const outcome = await outcomeOf(emptied)
    expect(outcome.kind === 'refused' && outcome.error.message).toMatch(/the log is missing/)
  })

  test.each([
    ['a newer format', 3, /format 3, but this release supports formats up to 2/],
    ['a sealed frame', 0x81, /encrypted \(sealed\)/],
  ])('%s is rejected by name', async (_, format, message) => {
    const { crc32 } = await import('../../../src/lib/checksum.ts')
    for (const frame of [frames[0]!, frames.at(-1)!]) {
      const changed = disk.clone()
      const content = changed.content(frame.path)
      content[frame.offset + 4] = format
      content.writeUInt32LE(crc32(content.subarray(frame.offset, frame.offset + 36)), frame.offset + 36)
      changed.plant(frame.path, content)
      const outcome = await outcomeOf(changed)
      expect(outcome.kind === 'refused' && outcome.error.message).toMatch(message)
    }
  })
})

const voted = async (vote: string): Promise<SimulatedFileSystem> => {
  const made = new SimulatedFileSystem()
  await withLog(made, (log) => log.append(write({ hardState: hardState(3, vote) })), options)
  return made
}

describe('the vote file', () => {
  test('loses no vote when one or both slots are corrupt and the log is intact', async () => {
    for (const bytes of [[0], [4096], [0, 4096], [16], [4096 + 24], [4096 + 44], [8, 4096 + 8]]) {
      const damaged = disk.clone()
      for (const byte of bytes) damaged.flipBit('/vote', byte, 2)
      const outcome = await outcomeOf(damaged)
      expect(outcome.kind === 'opened' && outcome.content.hardState).toEqual(whole.hardState)
      // Both copies are intact again.
      const again = damaged.clone()
      expect(await withLog(again, contentOf, options)).toEqual(whole)
    }
  })

  test('fails recovery if both slots and the last write are corrupt, because a vote may be lost', async () => {
    const damaged = disk.clone()
    for (const byte of [0, 4096]) damaged.flipBit('/vote', byte, 2)
    const last = frames.at(-1)!
    damaged.flipBit(last.path, last.offset + FRAME_HEADER_BYTES, 2)
    const outcome = await outcomeOf(damaged)
    expect(outcome.kind === 'refused' && outcome.error.message).toMatch(/a vote may be lost/)
  })

  test('restores a vote that a crash kept from the log, so that it survives later corruption', async () => {
    const crashed = await voted(undefined)
    crashed.plant('/vote', (await voted(NODE_A)).content('/vote'))
    await withLog(crashed, contentOf, options)
    for (const byte of [0, 4096]) crashed.flipBit('/vote', byte, 2)
    expect((await withLog(crashed, contentOf, options)).hardState).toEqual(hardState(3, NODE_A))
  })

  test('reports two different votes in one term as corruption', async () => {
    const mixed = await voted(NODE_A)
    mixed.plant('/vote', (await voted(NODE_B)).content('/vote'))
    const outcome = await outcomeOf(mixed)
    expect(outcome.kind === 'refused' && outcome.error.message).toMatch(/two different votes in term 3/)
  })

  test('prefers the higher term, and then the copy that has a vote', async () => {
    const states = [hardState(3), hardState(3, NODE_A), hardState(4), hardState(2, NODE_B)]
    const disks = await Promise.all(
      states.map(async (state) => {
        const made = new SimulatedFileSystem()
        await withLog(made, (log) => log.append(write({ hardState: state })), options)
        return made
      }),
    )
    const mix = async (logFrom: number, voteFrom: number): Promise<unknown> => {
      const mixed = disks[logFrom]!.clone()
      mixed.plant('/vote', disks[voteFrom]!.content('/vote'))
      return (await withLog(mixed, contentOf, options)).hardState
    }
    expect(await mix(0, 1)).toEqual(hardState(3, NODE_A))
    expect(await mix(1, 0)).toEqual(hardState(3, NODE_A))
    expect(await mix(1, 2)).toEqual(hardState(4))
    expect(await mix(2, 1)).toEqual(hardState(4))
    expect(await mix(0, 3)).toEqual(hardState(3))
  })
})
