// A receiver rejects streams whose checksums are valid but whose content is not, as a faulty sender or another release
// could produce them. Installing such a stream would replace a good state.
import { expect, it } from 'vitest'
import { ByteWriter } from '../../../src/lib/bytes.ts'
import { crc32 } from '../../../src/lib/checksum.ts'
import {
  decodeHeader,
  decodeTrailer,
  encodeFrame,
  encodeHeader,
  encodeTrailer,
  FRAME_KIND,
  SnapshotFrameReader,
} from '../../../src/storage/state-db/snapshots/snapshot-format.ts'
import { latestOf, memoryFixture, transfer, Writer } from './support.ts'

function parse(chunks) {
  const stream = { rows: [], order: ['header', 'rows', 'trailer'], patch: (_frames) => {} }
  for (const { kind, payload } of new SnapshotFrameReader().push(Buffer.concat(chunks))) {
    if (kind === FRAME_KIND.header) stream.header = decodeHeader(payload)
    else if (kind === FRAME_KIND.trailer) stream.trailer = decodeTrailer(payload)
    while (payload.remaining > 0) {
      const lengths = [payload.varint(), payload.varint()]
      stream.rows.push(lengths.map((length) => payload.bytes(length)))
    }
  }
  return stream
}

/** `patch` may change any byte of the frames, because the checksums are computed afterwards. */
function serialize({ header, rows, trailer, order, patch }) {
  const writer = new ByteWriter()
  for (const [key, stored] of rows) writer.varint(key.length).varint(stored.length).bytes(key).bytes(stored)
  const payloads = { header: encodeHeader(header), rows: writer.finish(), trailer: encodeTrailer(trailer) }
  const frames = order.map((kind, number) => encodeFrame(FRAME_KIND[kind], number, payloads[kind]))
  patch(frames)
  for (const frame of frames) frame.writeUInt32LE(crc32(frame.subarray(0, -4)), frame.length - 4)
  return frames
}

async function send(change) {
  const source = await (await memoryFixture()).open()
  const writer = new Writer(source.current)
  for (const key of ['a', 'b', 'c']) await writer.entry([[key, Buffer.from(key)]])
  await source.current.drain()
  const fixture = await memoryFixture()
  const target = await fixture.open()
  const received = transfer(source.current, target, (chunks) => {
    const stream = parse(chunks)
    change(stream)
    return serialize(stream)
  })
  return { fixture, target, received }
}

it('accepts a stream that was only taken apart and put together again', async () => {
  const { target, received } = await send(() => {})
  expect((await latestOf(await target.install(await received), 'b'))?.value).toEqual(Buffer.from('b'))
})

const setByte = (frame, at, value) => (stream) => (stream.patch = (frames) => (frames[frame][at] = value))
const setOrder =
  (...order) =>
  (stream) =>
    (stream.order = order)

it.each([
  ['a later frame format', setByte(1, 4, 2), /unknown format 2/],
  ['an unknown kind of frame', setByte(1, 5, 3), /unknown kind 3/],
  ['the header of another program', setByte(0, 10, 0), /not a Quorate snapshot/],
  ['a later stream version', setByte(0, 18, 5), /has version 5/],
  ['no header', setOrder('rows', 'trailer'), /header of the stream is missing/],
  ['two headers', setOrder('header', 'rows', 'header', 'trailer'), /missing or repeated/],
  ['rows after the trailer', setOrder('header', 'rows', 'trailer', 'rows'), /continues after its trailer/],
  ['a missing key', ({ rows }) => rows.splice(1, 1), /2 pointers arrived, but 3 were sent/],
  ['a missing value', ({ rows }) => rows.splice(4, 1), /2 records arrived, but 3 were sent/],
  ['a repeated key', ({ rows }) => (rows[1] = rows[0]), /not in ascending order/],
  ['a key among the values', ({ rows }) => rows.splice(4, 0, ...rows.splice(0, 1)), /unknown or out of order/],
  ['unknown metadata', ({ rows }) => rows.push([Buffer.from('mzzz'), rows[0][1]]), /unknown metadata/],
  ['another digest in the trailer', ({ trailer }) => trailer.live.lo++, /different digests/],
  ['the header of another entry', ({ header }) => header.meta.index++, /but the state is at entry/],
  [
    'a missing value that the trailer does not count',
    ({ rows, trailer }) => (rows.splice(4, 1), trailer.records--),
    /record of the latest change of a key is missing/,
  ],
])('rejects a stream with %s, and keeps nothing of it', async (_, change, message) => {
  const { fixture, received } = await send(change)
  await expect(received).rejects.toThrow(message)
  expect(await fixture.store.list()).toEqual([1])
})
