// Parses HTTP/1.1 responses from a socket, one at a time and with little CPU time, because the generator shares the
// machine with the servers. Supports content-length and chunked bodies only, which all measured stores send.

/** Number of characters kept from an error response. */
const SAMPLE_CHARS = 300

export class ResponseParser {
  /** Status of the last complete response. */
  status = 0
  /** Start of the body if the status is an error. */
  sample = ''
  #text = ''
  #place: 'head' | 'body' | 'line' = 'head'
  #left = 0
  #isChunked = false
  #isLastChunk = false

  /** Returns true when the response is complete. No further bytes can follow, because only one request is in flight. */
  read(bytes: Buffer): boolean {
    let at = 0
    while (at < bytes.length || (this.#place === 'body' && this.#left === 0)) {
      if (this.#place === 'head') {
        const text = this.#text + bytes.toString('latin1', at)
        const end = text.indexOf('\r\n\r\n')
        if (end < 0) {
          this.#text = text
          return false
        }
        at += end + 4 - this.#text.length
        this.#begin(text.slice(0, end + 2))
      } else if (this.#place === 'body') {
        const taken = Math.min(this.#left, bytes.length - at)
        if (this.status >= 400) this.#keep(bytes.toString('latin1', at, at + taken))
        at += taken
        this.#left -= taken
        if (this.#left > 0) return false
        if (!this.#isChunked) return this.#finish()
        this.#place = 'line'
      } else {
        const end = bytes.indexOf(0x0a, at)
        this.#text += bytes.toString('latin1', at, end < 0 ? bytes.length : end)
        if (end < 0) return false
        at = end + 1
        if (this.#endsWithLine()) return this.#finish()
      }
    }
    return false
  }

  #begin(head: string): void {
    this.status = Number(head.slice(9, 12))
    this.sample = ''
    this.#text = ''
    const length = /\r\ncontent-length: *(\d+)\r\n/i.exec(head)?.[1]
    this.#isChunked = length === undefined && /\r\ntransfer-encoding: *chunked\r\n/i.test(head)
    this.#isLastChunk = false
    if (length === undefined && !this.#isChunked && this.status !== 204 && this.status !== 304) {
      throw new Error(`response without a length: ${head.slice(0, SAMPLE_CHARS)}`)
    }
    this.#left = Number(length ?? 0)
    this.#place = this.#isChunked ? 'line' : 'body'
  }

  /** Handles a line between chunks: the empty line after a chunk, the size of the next one, or a trailer. */
  #endsWithLine(): boolean {
    const line = this.#text.trim()
    this.#text = ''
    if (this.#isLastChunk) return line === ''
    if (line === '') return false
    this.#left = Number.parseInt(line, 16)
    if (!(this.#left >= 0)) throw new Error(`invalid chunk size: ${line.slice(0, SAMPLE_CHARS)}`)
    if (this.#left === 0) this.#isLastChunk = true
    else this.#place = 'body'
    return false
  }

  #keep(text: string): void {
    this.sample = (this.sample + text).slice(0, SAMPLE_CHARS)
  }

  #finish(): true {
    this.#place = 'head'
    return true
  }
}
