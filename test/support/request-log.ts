// Records the requests of simulated clients. With QUORATE_REQUESTS=directory, each test writes them to a file there, so
// that `diff -r` shows how a change affects the client's timing.
import { mkdirSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { env } from 'node:process'
import { onTestFinished } from 'vitest'
import type { ClientClock, Transport, TransportError, TransportRequest } from '../../src/client/index.ts'

const DIRECTORY = env['QUORATE_REQUESTS']

/** Create it within a test. Each request has two lines: when it was sent, with the node's timeout, and how it ended. */
export class RequestLog {
  readonly #lines: string[] = []

  constructor() {
    if (DIRECTORY === undefined) return
    onTestFinished(({ task }) => {
      const name = `${basename(task.file.name, '.test.ts')} ${task.fullTestName}`.replace(/\W+/g, '-')
      mkdirSync(DIRECTORY, { recursive: true })
      writeFileSync(join(DIRECTORY, `${name}.txt`), this.#lines.join(''))
    })
  }

  observe(client: string, clock: ClientClock, transport: Transport): Transport {
    if (DIRECTORY === undefined) return transport
    const record = <T extends { status: number }>(request: TransportRequest, send: () => Promise<T>): Promise<T> => {
      const { endpoint, method, path, cancellation } = request
      // The rest of a test cluster's host name differs between runs.
      const [node] = new URL(endpoint).hostname.split('.')
      const note = (what: string | number): void =>
        void this.#lines.push(`${clock.now().toFixed(1).padStart(10)} ${client} ${node} ${method} ${path} ${what}\n`)
      note(`sent ${request.body?.length ?? 0} bytes`)
      const sending = send()
      sending.then(
        ({ status }) => note(status),
        ({ kind }: TransportError) => note(cancellation.isCancelled ? 'cancelled' : kind),
      )
      return sending
    }
    return {
      send: (request) => record(request, () => transport.send(request)),
      stream: (request) => record(request, () => transport.stream!(request)),
      close: () => transport.close(),
    }
  }
}
