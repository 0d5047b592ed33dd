// Builds the HTTP requests for a put and a get, and defines the keys and values of all loads.

export type Dialect = 'quorate' | 'etcd'

/** The data of a workload, unless it has its own. */
export const BENCH_KEYS = 10_000
export const BENCH_VALUE_BYTES = 128

const LETTERS = 'abcdefghijklmnopqrstuvwxyz0123456789'
/** Maximum number of puts in a fill transaction. It equals etcd's default limit on operations per transaction. */
const FILL_KEYS = 128
/** Maximum size of a fill transaction. It is below the request size limits of both stores. */
const FILL_BYTES_MAX = 512 * 1024
/** JSON overhead of one put, in bytes. */
const FILL_FRAME_BYTES = 64
/** Maximum number of distinct random values. Identical values would favour a store that compresses data. */
const VALUES_MAX = 64
const VALUES_BYTES_MAX = 4 * 1024 * 1024

/** Returns how many puts of this size fit into a transaction. Base64 makes values a third larger. */
export const fillKeysOf = (valueBytes: number): number =>
  Math.max(1, Math.min(FILL_KEYS, Math.floor(FILL_BYTES_MAX / (FILL_FRAME_BYTES + (valueBytes * 4) / 3))))

/** mulberry32: a small random generator, reproducible by its seed. */
export function randomFrom(seed: number): () => number {
  let state = seed >>> 0
  return () => {
    state = (state + 0x6d2b79f5) >>> 0
    let mixed = Math.imul(state ^ (state >>> 15), state | 1)
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61)
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 4_294_967_296
  }
}

/**
 * Returns the name of a key. Names always have 16 bytes, so that the key size does not vary with the number of keys.
 */
export const keyName = (at: number, prefix = 'bench/'): string => `${prefix}${String(at).padStart(10, '0')}`

/** Additions to a single-key request of Quorate's API. */
export interface RequestExtras {
  /** Starts with `?`. */
  readonly query?: string
  readonly headers?: Readonly<Record<string, string>>
}

export const base64 = (text: string): string => Buffer.from(text, 'latin1').toString('base64')

export class Requests {
  readonly #dialect: Dialect
  readonly #values: readonly string[]
  readonly #random: () => number

  constructor(dialect: Dialect, valueBytes: number, random: () => number) {
    this.#dialect = dialect
    this.#random = random
    const count = Math.max(2, Math.min(VALUES_MAX, Math.floor(VALUES_BYTES_MAX / Math.max(1, valueBytes))))
    const values = Array.from({ length: count }, () =>
      Array.from({ length: valueBytes }, () => LETTERS[Math.floor(random() * LETTERS.length)]).join(''),
    )
    this.#values = dialect === 'etcd' ? values.map(base64) : values
  }

  put(key: string, extras: RequestExtras = {}): string {
    const value = this.#value()
    if (this.#dialect === 'etcd') return post('/v3/kv/put', `{"key":"${base64(key)}","value":"${value}"}`)
    return `${head('PUT', key, extras)}content-type: text/plain\r\ncontent-length: ${value.length}\r\n\r\n${value}`
  }

  /** Builds a read request for Quorate. Reads of etcd use its Go client. */
  get(key: string, extras: RequestExtras = {}): string {
    return `${head('GET', key, extras)}\r\n`
  }

  #value(): string {
    return this.#values[Math.floor(this.#random() * this.#values.length)]!
  }
}

function head(method: string, key: string, { query = '', headers }: RequestExtras): string {
  const start = `${method} /v1/kv/${key}${query} HTTP/1.1\r\nhost: localhost\r\n`
  if (headers === undefined) return start
  return Object.entries(headers).reduce((text, [name, value]) => `${text}${name}: ${value}\r\n`, start)
}

const post = (path: string, body: string): string =>
  `POST ${path} HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: ${body.length}\r\n\r\n${body}`
