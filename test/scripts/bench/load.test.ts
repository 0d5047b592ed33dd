// The open-loop generator keeps its rate, counts latency from the due time, and reports all errors.
import { createServer } from 'node:http'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, test } from 'vitest'
import { Load } from '../../../scripts/bench/load/load.ts'
import type { LoadOptions } from '../../../scripts/bench/load/load.ts'
import { FILL_KEYS } from '../../../scripts/bench/load/requests.ts'

type Handler = (request: IncomingMessage, response: ServerResponse) => void

async function withServer<T>(handler: Handler, work: (options: LoadOptions) => Promise<T>): Promise<T> {
  const server = createServer((request, response) => {
    request.resume()
    request.on('end', () => handler(request, response))
  })
  await new Promise<void>((resolve) => {
    server.listen(0, '127.0.0.1', resolve)
  })
  try {
    return await work({
      targets: [{ host: '127.0.0.1', port: (server.address() as AddressInfo).port }],
      dialect: 'quorate',
      kind: 'put',
      rate: 0,
      connections: 4,
      seconds: 0.3,
      keys: 100,
      valueBytes: 16,
      seed: 1,
      timeoutMs: 20_000,
      isPrecise: false,
    })
  } finally {
    server.closeAllConnections()
    server.close()
  }
}

test('a slow server gets exactly the requests of the fixed rate', async () => {
  let asked = 0
  const result = await withServer(
    (_request, response) => {
      asked++
      setTimeout(() => response.end(), 20)
    },
    // Four connections at 20 ms per response cannot sustain 500 requests per second.
    (options) => new Load({ ...options, rate: 500 }).run(),
  )
  expect(asked).toBe(150)
  expect(result.operations).toBe(150)
  expect(result.errors).toBe(0)
  // The last request was due at 0.3 s and waited for 150 / 4 responses of 20 ms each. The wait counts as latency.
  expect(result.latency.max).toBeGreaterThan(300_000)
  expect(result.series.reduce((sum, second) => sum + second.operations, 0)).toBe(150)
})

test('an error status counts as an error, with its reason', async () => {
  const result = await withServer(
    (_request, response) => void response.writeHead(503).end('no leader'),
    (options) => new Load({ ...options, rate: 100 }).run(),
  )
  expect(result.operations).toBe(0)
  expect(result.errors).toBe(30)
  expect(result.firstError).toBe('503 no leader')
})

test('timeouts and lost connections count as errors', async () => {
  let asked = 0
  const result = await withServer(
    (request, response) => {
      asked++
      if (asked % 3 === 0) request.socket.destroy()
      else if (asked % 3 === 1) response.end()
    },
    (options) => new Load({ ...options, rate: 100, timeoutMs: 100 }).run(),
  )
  expect(result.operations + result.errors).toBe(30)
  expect(result.errors).toBeGreaterThan(0)
  expect(result.operations).toBeGreaterThan(0)
})

test('filling writes every key once and retries rejected transactions', async () => {
  const keys = 3 * FILL_KEYS + 5
  const seen: string[] = []
  let refused = 0
  const result = await withServer(
    (request, response) => {
      if (refused < 2) {
        refused++
        response.writeHead(503).end()
      } else {
        seen.push(request.headers['content-length'] ?? '')
        response.end('{}')
      }
    },
    (options) => new Load({ ...options, kind: 'fill', keys }).run(),
  )
  expect(refused).toBe(2)
  expect(seen).toHaveLength(4)
  expect(result.operations).toBe(keys)
  expect(result.errors).toBe(0)
})

test('a run can be stopped early', async () => {
  const result = await withServer(
    (_request, response) => void response.end(),
    async (options) => {
      let successes = 0
      const load: Load = new Load(
        { ...options, rate: 200, seconds: 3_600 },
        { onSuccess: () => void (++successes === 20 && load.stop()) },
      )
      return await load.run()
    },
  )
  expect(result.operations).toBeGreaterThanOrEqual(20)
  expect(result.operations).toBeLessThan(1_000)
})
