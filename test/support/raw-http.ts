// A raw HTTP client that sends exact bytes over a socket and parses responses as they arrive, for requests that no real
// client would send.
import { connect, type Socket } from 'node:net'

export interface RawResponse {
  readonly status: number
  /** Names in lower case; repeated headers joined by ', '. */
  readonly headers: ReadonlyMap<string, string>
  readonly body: Buffer
}

/** Opens a connection. HTTPS tests override it. */
export const dialling: { open: (port: number, host: string) => { socket: Socket; event: string } } = {
  open: (port, host) => ({ socket: connect({ port, host }), event: 'connect' }),
}

export class RawConnection {
  readonly socket: Socket
  #received = Buffer.alloc(0)
  #isOver = false
  #wake: (() => void) | undefined

  private constructor(socket: Socket) {
    this.socket = socket
    socket.setNoDelay(true)
    socket.on('data', (chunk: Buffer) => {
      this.#received = Buffer.concat([this.#received, chunk])
      this.#wake?.()
    })
    socket.on('error', () => {})
    for (const event of ['end', 'close']) {
      socket.on(event, () => {
        this.#isOver = true
        this.#wake?.()
      })
    }
  }

  static over(socket: Socket): RawConnection {
    return new RawConnection(socket)
  }

  static open(port: number, host = '127.0.0.1'): Promise<RawConnection> {
    return new Promise((resolve, reject) => {
      const { socket, event } = dialling.open(port, host)
      socket.once(event, () => resolve(new RawConnection(socket)))
      socket.once('error', reject)
    })
  }

  /** One code unit per byte. */
  send(text: string): void {
    this.socket.write(text, 'latin1')
  }

  sendBytes(bytes: Uint8Array): void {
    this.socket.write(bytes)
  }

  /** Reads the next response, including interim ones. Rejects if the connection closes first. */
  async answer(options: { isHead?: boolean } = {}): Promise<RawResponse> {
    const end = await this.#until(() => {
      const at = this.#received.indexOf('\r\n\r\n')
      return at === -1 ? undefined : at
    })
    const { status, headers } = headOf(this.#received.toString('latin1', 0, end))
    const hasBody = options.isHead !== true && status >= 200 && status !== 204 && status !== 304
    const length = hasBody ? Number(headers.get('content-length')) : 0
    if (Number.isNaN(length)) throw new Error('an answer without Content-Length')
    const start = end + 4
    await this.#until(() => (this.#received.length >= start + length ? true : undefined))
    const body = this.#received.subarray(start, start + length)
    this.#received = this.#received.subarray(start + length)
    return { status, headers, body }
  }

  /** Reads the headers of a streaming response. */
  async head(): Promise<Omit<RawResponse, 'body'>> {
    const end = await this.#until(() => {
      const at = this.#received.indexOf('\r\n\r\n')
      return at === -1 ? undefined : at
    })
    const head = headOf(this.#received.toString('latin1', 0, end))
    this.#received = this.#received.subarray(end + 4)
    return head
  }

  /** Reads the stream body until it contains `part`, and returns everything received so far as UTF-8. */
  streamed(part: string): Promise<string> {
    return this.#until(() => {
      const { text } = chunksOf(this.#received)
      return text.includes(part) ? text : undefined
    })
  }

  /**
   * Reads the stream body to its last chunk, after which the next response can be read. Rejects if the connection
   * closes first.
   */
  async streamEnd(): Promise<string> {
    const { text, length } = await this.#until(() => {
      const chunks = chunksOf(this.#received)
      return chunks.isWhole ? chunks : undefined
    })
    this.#received = this.#received.subarray(length)
    return text
  }

  /** Resolves when the server has closed the connection. Data received until then is kept. */
  async closed(): Promise<Buffer> {
    while (!this.#isOver) await this.#news()
    return this.#received
  }

  close(): void {
    this.socket.destroy()
  }

  async #until<T>(look: () => T | undefined): Promise<T> {
    for (;;) {
      const found = look()
      if (found !== undefined) return found
      if (this.#isOver) throw new Error(`the connection ended; received: ${this.#received.toString('latin1')}`)
      await this.#news()
    }
  }

  #news(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = () => {
        this.#wake = undefined
        resolve()
      }
    })
  }
}

function headOf(text: string): Omit<RawResponse, 'body'> {
  const lines = text.split('\r\n')
  const status = Number(lines[0]?.split(' ')[1])
  const headers = new Map<string, string>()
  for (const line of lines.slice(1)) {
    const colon = line.indexOf(':')
    const name = line.slice(0, colon).toLowerCase()
    const value = line.slice(colon + 1).trim()
    headers.set(name, headers.has(name) ? `${headers.get(name)}, ${value}` : value)
  }
  return { status, headers }
}

/** Decodes the complete chunks of a body in chunked transfer encoding. */
function chunksOf(received: Buffer): { text: string; isWhole: boolean; length: number } {
  const chunks: Buffer[] = []
  for (let at = 0; ;) {
    const end = received.indexOf('\r\n', at)
    const length = end === -1 ? Number.NaN : Number.parseInt(received.toString('latin1', at, end), 16)
    const isWhole = length === 0
    if (isWhole || Number.isNaN(length) || received.length < end + 4 + length)
      return { text: Buffer.concat(chunks).toString(), isWhole, length: end + 4 }
    chunks.push(received.subarray(end + 2, end + 2 + length))
    at = end + 4 + length
  }
}
