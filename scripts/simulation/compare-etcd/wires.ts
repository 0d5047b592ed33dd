// Two transports for the etcd API: the JSON gateway, and gRPC using Quorate's message definitions. Both accept and
// return the gateway's JSON.
import { connect, type ClientHttp2Session, type ClientHttp2Stream } from 'node:http2'
import { FrameReader, FRAME_HEADER_BYTES } from '../../../src/server/etcd/frames.ts'
import { fromJson, toJson } from '../../../src/server/etcd/json.ts'
import { METHODS, type RpcMethod } from '../../../src/server/etcd/methods.ts'
import { decode, encode } from '../../../src/server/etcd/protobuf.ts'
import { assert } from '../../../src/lib/assert.ts'

export interface Wire {
  /** `path` is a gateway path, such as `kv/put`. An error is returned as its message. */
  ask(path: string, body: object): Promise<object | string>
  /** Resolves when the signal is aborted, or the stream ends. */
  follow(path: string, body: object, onMessage: (message: object) => void, signal: AbortSignal): Promise<void>
  close(): void
}

export class JsonWire implements Wire {
  readonly #url: string

  constructor(url: string) {
    this.#url = url
  }

  async ask(path: string, body: object): Promise<object | string> {
    const response = await fetch(`${this.#url}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) })
    const document = (await response.json()) as { readonly error?: string; readonly message?: string }
    return response.ok ? document : (document.error ?? document.message ?? '')
  }

  async follow(path: string, body: object, onMessage: (message: object) => void, signal: AbortSignal): Promise<void> {
    const response = await fetch(`${this.#url}/v3/${path}`, { method: 'POST', body: JSON.stringify(body), signal })
    let rest = ''
    try {
      for await (const chunk of response.body!) {
        rest += Buffer.from(chunk).toString()
        for (let end = rest.indexOf('\n'); end >= 0; end = rest.indexOf('\n')) {
          const { result } = JSON.parse(rest.slice(0, end)) as { readonly result?: object }
          rest = rest.slice(end + 1)
          if (result !== undefined) onMessage(result)
        }
      }
    } catch (error) {
      if (!signal.aborted) throw error
    }
  }

  close(): void {}
}

export class GrpcWire implements Wire {
  readonly #url: string
  #session: ClientHttp2Session | undefined

  constructor(url: string) {
    this.#url = url
  }

  async ask(path: string, body: object): Promise<object | string> {
    const [name, method] = methodAt(path)
    const stream = this.#open(name)
    const answers: object[] = []
    const refusal = ended(stream, method, (response) => answers.push(response))
    stream.end(frame(method, body))
    const text = await refusal
    if (text !== '') return text
    assert(answers.length === 1, `${name} has ${answers.length} answers`)
    return answers[0]!
  }

  async follow(path: string, body: object, onMessage: (message: object) => void, signal: AbortSignal): Promise<void> {
    const [name, method] = methodAt(path)
    const stream = this.#open(name)
    const refusal = ended(stream, method, onMessage)
    signal.addEventListener('abort', () => stream.close())
    stream.write(frame(method, body))
    const text = await refusal
    if (text !== '') throw new Error(`${name}: ${text}`)
  }

  close(): void {
    this.#session?.close()
  }

  #open(name: string): ClientHttp2Stream {
    const headers = { ':method': 'POST', ':path': name, 'content-type': 'application/grpc', te: 'trailers' }
    if (this.#session === undefined || this.#session.destroyed) {
      this.#session = connect(this.#url)
      // Session errors are reported through the calls that fail.
      this.#session.on('error', () => {})
    }
    return this.#session.request(headers, { endStream: false })
  }
}

function methodAt(path: string): [string, RpcMethod] {
  const found = [...METHODS].find(([, method]) => method.paths.includes(path))
  assert(found !== undefined, `no method has the path ${path}`)
  return found
}

function frame(method: RpcMethod, body: object): Buffer {
  const bytes = encode(method.request, fromJson(method.request, JSON.stringify(body)), FRAME_HEADER_BYTES)
  bytes.writeUInt32BE(bytes.length - FRAME_HEADER_BYTES, 1)
  return bytes
}

/** Resolves with the error message, or an empty string on success. */
function ended(stream: ClientHttp2Stream, method: RpcMethod, onMessage: (message: object) => void): Promise<string> {
  const frames = new FrameReader()
  let refusal = ''
  const note = (headers: Readonly<Record<string, unknown>>): void => {
    if ((headers['grpc-status'] ?? '0') !== '0') refusal = decodeURIComponent(String(headers['grpc-message']))
  }
  stream.on('response', note)
  stream.on('trailers', note)
  stream.on('data', (chunk: Buffer) =>
    frames.push(chunk, (message) =>
      onMessage(JSON.parse(toJson(method.response, decode(method.response, message))) as object),
    ),
  )
  return new Promise((resolve, reject) => {
    stream.on('error', reject)
    stream.on('close', () => resolve(refusal))
  })
}
