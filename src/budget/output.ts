// Writes a large response in slices, no faster than its client reads. Only the current slice waits in the socket, and
// each slice that the client takes shows that it has not stalled.
import { SLICE_BYTES } from './limits.ts'
import type { Reservation } from './memory-budget.ts'

export type Piece = string | Uint8Array
export type Pieces = Iterable<Piece> | AsyncIterable<Piece>

/** The part of a writable stream that is needed here. */
export interface Output {
  write(chunk: Uint8Array): boolean
  once(event: 'drain', listener: () => void): unknown
}

/** A client that reads faster than the node encodes must not keep the event loop from running timers. */
const BYTES_PER_TURN = 4 * 1_048_576

/** Returns false if the reservation was closed before the end. Rejects if producing the pieces fails. */
export async function writePieces(memory: Reservation, output: Output, pieces: Pieces): Promise<boolean> {
  let bytesThisTurn = 0
  for await (const piece of pieces) {
    const bytes = typeof piece === 'string' ? Buffer.from(piece) : piece
    for (let at = 0; at < bytes.length; at += SLICE_BYTES) {
      if (memory.isClosed) return false
      if (!output.write(bytes.subarray(at, at + SLICE_BYTES))) await drained(memory, output)
    }
    bytesThisTurn += bytes.length
    if (bytesThisTurn < BYTES_PER_TURN) continue
    bytesThisTurn = 0
    await new Promise<void>((resolve) => void memory.budget.setTimer(0, resolve))
  }
  return !memory.isClosed
}

/** Resolves when the output has room again, or the reservation is closed. */
export const drained = (memory: Reservation, output: Pick<Output, 'once'>): Promise<void> =>
  new Promise((resolve) => {
    const forget = memory.onClose(resolve)
    memory.awaitClient()
    output.once('drain', () => {
      forget()
      memory.clientProgressed()
      resolve()
    })
  })
