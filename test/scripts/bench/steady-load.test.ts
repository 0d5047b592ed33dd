// The open-loop generator keeps its rate, counts latency from the due time, and reports all errors.
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, test } from 'vitest'
import { SteadyLoad, type SteadyLoadOptions } from '../../../scripts/bench/load/steady-load.ts'

type Handler = (request: IncomingMessage, response: ServerResponse, server: Server) => void

async function withServer<T>(handler: Handler, work: (options: SteadyLoadOptions) => Promise<T>): Promise<T> {
  const server = createServer((request, response) => {
    request.resume()
    request.on('end', () => handler(request, response, server))
  })
  await new Promise<void>((resolve) => {
    server.listen(0, '127.0.0.1', resolve)
  })
  try {
    return await work({
      urls: [`http://127.0.0.1:${(server.address() as AddressInfo).port}`],
      dialect: 'quorate',
      rate: 100,
      connections: 4,
      seconds: 0.3,
      seed: 1,
      timeoutMs: 20_000,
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
    (options) => new SteadyLoad({ ...options, rate: 500 }).run(),
  )
  expect(asked).toBe(150)
  expect(result.successes).toBe(150)
  expect(result.errors).toBe(0)
  // The last request was due at 0.3 s and waited for 150 / 4 responses of 20 ms each. The wait counts as latency.
  expect(result.p99Ms).toBeGreaterThan(300)
})

test('an error status counts as an error, with its reason', async () => {
  const result = await withServer(
    (_request, response) => void response.writeHead(503).end('no leader'),
    (options) => new SteadyLoad(options).run(),
  )
  expect(result.successes).toBe(0)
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
    (options) => new SteadyLoad({ ...options, timeoutMs: 100 }).run(),
  )
  expect(result.successes + result.errors).toBe(30)
  expect(result.errors).toBeGreaterThan(0)
  expect(result.successes).toBeGreaterThan(0)
})

test('a run ends even if no connection can be reopened', async () => {
  const result = await withServer(
    (_request, _response, server) => server.close().closeAllConnections(),
    (options) => new SteadyLoad({ ...options, timeoutMs: 100 }).run(),
  )
  expect(result).toMatchObject({ successes: 0, errors: 30 })
})

test('a run can be stopped early', async () => {
  const result = await withServer(
    (_request, response) => void response.end(),
    async (options) => {
      let successes = 0
      const load: SteadyLoad = new SteadyLoad({
        ...options,
        rate: 200,
        seconds: 3_600,
        onSuccess: () => void (++successes === 20 && load.stop()),
      })
      return await load.run()
    },
  )
  expect(result.successes).toBeGreaterThanOrEqual(20)
  expect(result.successes).toBeLessThan(1_000)
})
