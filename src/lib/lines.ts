// Splits a stream of bytes into lines. The web UI uses this module too, so it must not depend on Node.js.

const NEWLINE = 0x0a

/** Lines may be views of the pushed chunks, so a chunk must not be modified after it is pushed. */
export class LineSplitter {
  #parts: Uint8Array[] = []
  #pendingBytes = 0

  /** The length of the unterminated last line. Callers check it to bound memory use. */
  get pendingBytes(): number {
    return this.#pendingBytes
  }

  /** Returns the lines that this chunk completes, without their newlines. */
  push(chunk: Uint8Array): Uint8Array[] {
    const lines: Uint8Array[] = []
    let start = 0
    for (let end = chunk.indexOf(NEWLINE); end !== -1; end = chunk.indexOf(NEWLINE, start)) {
      const part = chunk.subarray(start, end)
      if (this.#pendingBytes === 0) lines.push(part)
      else {
        this.#keep(part)
        lines.push(this.flush())
      }
      start = end + 1
    }
    if (start < chunk.length) this.#keep(chunk.subarray(start))
    return lines
  }

  /** Removes and returns the unterminated last line, which may be empty. */
  flush(): Uint8Array {
    const line = new Uint8Array(this.#pendingBytes)
    let offset = 0
    for (const part of this.#parts) {
      line.set(part, offset)
      offset += part.length
    }
    this.#parts = []
    this.#pendingBytes = 0
    return line
  }

  #keep(part: Uint8Array): void {
    this.#parts.push(part)
    this.#pendingBytes += part.length
  }
}
