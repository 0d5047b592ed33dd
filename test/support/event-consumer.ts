// Consumes server-sent events over a plain socket, like a browser's EventSource. It keeps complete revisions, remembers
// the last id, and resumes from it on another node after a failure.
import { type ClientRequest, get, type IncomingMessage } from 'node:http'
import { pauseFor } from './scale.ts'

/** The delay before trying another node. */
const RECONNECT_MS = 100

export class EventConsumer {
  /** `<revision> <key>` for each event of a completely received revision, in order. */
  readonly heard: string[] = []
  /** The number of connection attempts. */
  connections = 0
  /** End-of-stream events and unexpected events. */
  readonly endings: string[] = []
  readonly #urls: readonly string[]
  readonly #query: string
  /** Buffers for the current connection: events of an incomplete revision, and text of an incomplete event. */
  #partial: string[] = []
  #text = ''
  #lastId: string | undefined
  #request: ClientRequest | undefined
  #isOpen = false
  #isStopped = false
  #at: number

  constructor(urls: readonly string[], query: string, at: number) {
    this.#urls = urls
    this.#query = query
    this.#at = at
    this.#connect()
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  stop(): void {
    this.#isStopped = true
    this.#request?.destroy()
  }

  #connect(): void {
    this.connections++
    this.#partial = []
    this.#text = ''
    const resume = this.#lastId === undefined ? {} : { 'last-event-id': this.#lastId }
    const url = `${this.#urls[this.#at % this.#urls.length]!}/v1/watch?${this.#query}`
    const request = get(url, { agent: false, headers: { accept: 'text/event-stream', ...resume } }, (response) => {
      if (response.statusCode === 200) this.#isOpen = true
      else this.endings.push(`status ${response.statusCode}`)
      this.#read(response)
    })
    request.on('error', () => {})
    request.on('close', () => void this.#again())
    this.#request = request
  }

  async #again(): Promise<void> {
    this.#isOpen = false
    if (this.#isStopped) return
    this.#at++
    await pauseFor(RECONNECT_MS)
    if (!this.#isStopped) this.#connect()
  }

  #read(response: IncomingMessage): void {
    response.setEncoding('utf8')
    response.on('error', () => {})
    response.on('data', (chunk: string) => {
      if (response.statusCode !== 200) return
      const pieces = (this.#text + chunk).split('\n\n')
      this.#text = pieces.pop()!
      for (const piece of pieces) this.#take(piece)
    })
  }

  #take(piece: string): void {
    let [event, id, data] = ['', undefined as string | undefined, '']
    for (const line of piece.split('\n')) {
      if (line.startsWith('event: ')) event = line.slice(7)
      else if (line.startsWith('id: ')) id = line.slice(4)
      else if (line.startsWith('data: ')) data = line.slice(6)
    }
    if (event === 'put' || event === 'delete') {
      const { revision, key } = JSON.parse(data) as { revision: number; key: string }
      this.#partial.push(`${revision} ${key}`)
    } else if (event !== 'progress' && event !== 'sync' && event !== 'lagging') this.endings.push(piece)
    if (id === undefined) return
    for (const one of this.#partial) this.heard.push(one)
    this.#partial = []
    this.#lastId = id
  }
}

/** Reads the events of a range between two revisions from one node's history. */
export function historyOf(url: string, query: string, through: number): Promise<string[]> {
  return new Promise((resolve, reject) => {
    const found: string[] = []
    let text = ''
    const request = get(`${url}/v1/watch?${query}`, { agent: false, headers: { accept: 'application/x-ndjson' } })
    request.on('error', reject)
    request.on('response', (response) => {
      response.setEncoding('utf8')
      response.on('data', (chunk: string) => {
        const lines = (text + chunk).split('\n')
        text = lines.pop()!
        for (const line of lines) {
          const { event, revision, key, value, id } = JSON.parse(line) as Readonly<Record<string, string | number>>
          if (event === 'put' || event === 'delete')
            found.push(`${revision} ${key}${query.includes('key=') ? ` ${value}` : ''}`)
          if (id === undefined || Number(id) < through) continue
          request.destroy()
          resolve(found)
        }
      })
    })
  })
}
