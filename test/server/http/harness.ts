// Shared helpers for the HTTP tests: the server on a real in-memory node, with or without a socket, and assertions that
// apply to every response.
import type { AddressInfo } from 'node:net'
import pino from 'pino'
import { expect, onTestFinished } from 'vitest'
import type { LockKind } from '../../../src/api/commands.ts'
import { buildApp, type HttpApp, type HttpAppOptions } from '../../../src/server/http/app.ts'
import { put } from '../../kv/replica.ts'
import { startPausedNode, type ObservedNode } from '../../support/observed-node.ts'
import { RawConnection, type RawResponse } from '../../support/raw-http.ts'
import { buildCheckedApp } from './conformance.ts'

export interface TestApp {
  readonly node: Awaited<ReturnType<typeof startPausedNode>>
  readonly app: HttpApp
  /** The parsed log records. */
  readonly logged: Record<string, unknown>[]
}

const metrics = () => Promise.resolve({ contentType: 'text/plain', text: 'up 1\n' })

/** Header lines that move a connection to Node's server without affecting the response. */
export const VIA_NODE = 'X-Twice: 1\r\nX-Twice: 1\r\n'

/** Default options for every server that a test file opens. */
export const common: { options: Partial<HttpAppOptions> } = { options: {} }

export async function openApp(
  options: Partial<HttpAppOptions> & { level?: string; isChecked?: boolean } = {},
): Promise<TestApp> {
  const { level = 'info', isChecked = true, ...rest } = options
  const node = await startPausedNode()
  onTestFinished(() => node.close())
  const logged: Record<string, unknown>[] = []
  const log = pino(
    { level },
    { write: (line: string) => void logged.push(JSON.parse(line) as Record<string, unknown>) },
  )
  const versions = { release: '0.1.0', node: 'v20.0.0' }
  const app = (isChecked ? buildCheckedApp : buildApp)({
    node,
    nodeFor: () => rest.node ?? node,
    log,
    versions,
    metrics,
    memberReports: () => Promise.resolve([]),
    clusterCallers: (detailed) => Promise.resolve({ clients: [], total: 0, missing: [], detailed }),
    isLoopback: true,
    allowedHosts: [],
    ...common.options,
    ...rest,
  })
  onTestFinished(() => app.server.close())
  return { node, app, logged }
}

export interface ListeningApp extends TestApp {
  readonly port: number
  readonly connect: () => Promise<RawConnection>
  /** Sends one request on a new connection, adding `Host` and `Connection: close`. */
  readonly ask: (requestLine: string, headers?: readonly string[], body?: string) => Promise<RawResponse>
}

/** Opens a server that listens on 127.0.0.1. Connections are closed when the test ends. */
export async function listenApp(options: Partial<HttpAppOptions> = {}, host = '127.0.0.1'): Promise<ListeningApp> {
  const fixture = await openApp(options)
  await fixture.app.listen({ port: 0, host })
  const { port } = fixture.app.server.server.address() as AddressInfo
  const connect = async (): Promise<RawConnection> => {
    const connection = await RawConnection.open(port)
    onTestFinished(() => connection.close())
    return connection
  }
  return {
    ...fixture,
    port,
    connect,
    async ask(requestLine, headers = [], body = '') {
      const connection = await connect()
      const length = body === '' ? [] : [`Content-Length: ${body.length}`]
      const lines = [`${requestLine} HTTP/1.1`, `Host: 127.0.0.1:${port}`, 'Connection: close', ...length, ...headers]
      connection.send(`${lines.join('\r\n')}\r\n\r\n${body}`)
      const response = await connection.answer({ isHead: requestLine.startsWith('HEAD') })
      connection.close()
      return response
    },
  }
}

export async function grantLease(node: ObservedNode, lease: string, ttlMs = 30_000): Promise<void> {
  expect(await node.apply({ op: 'lease-grant', lease, ttlMs })).toMatchObject({ kind: 'lease' })
}

/** Joins the queue of a lock or election with a TTL of 9 seconds. Returns the queue entry as the API shows it. */
export async function enqueue(node: ObservedNode, kind: LockKind, name: string, owner = '', value = '') {
  const lease = (0x1000 + (await node.leases()).length).toString(16).padStart(16, '0')
  const times = { ttlMs: 9_000, waitMs: 60_000 }
  const result = await node.apply({ op: 'lock', kind, name, lease, owner, value: Buffer.from(value), ...times })
  if (result.kind !== 'lock') throw new Error(`the lock request was rejected: ${JSON.stringify(result)}`)
  return { token: result.token, lease, owner }
}

/** Compacts the history below a revision. First writes an unrelated key until that revision exists. */
export async function compactAt(node: ObservedNode, revision: number): Promise<void> {
  while (node.revision < revision) await node.apply(put('unrelated', ''))
  expect(await node.apply({ op: 'compact', revision })).toEqual({ kind: 'compacted', revision })
}

/** Polls for a condition more often than the default. */
export const eventually = <T>(look: () => T) => expect.poll(look, { interval: 5 })

/** Polls the server's connection count. */
export const connectionsOf = ({ app }: TestApp) =>
  expect.poll(() => new Promise((resolve) => app.server.server.getConnections((_, count) => resolve(count))), {
    interval: 5,
  })

export interface ProblemDocument {
  readonly code: string
  readonly outcome: string
  readonly retryable: boolean
  readonly detail: string
  readonly [member: string]: unknown
}

interface AnyResponse {
  readonly status: number
  readonly contentType: string | undefined
  readonly text: string
}

function checkProblem(response: AnyResponse, status: number, code: string): ProblemDocument {
  expect(response.text).toContain(code)
  expect(response.status).toBe(status)
  expect(response.contentType).toBe('application/problem+json')
  const document = JSON.parse(response.text) as ProblemDocument
  expect(document).toMatchObject({
    type: `urn:quorate:problem:${code.toLowerCase().replaceAll('_', '-')}`,
    title: expect.stringMatching(/\w/) as string,
    status,
    detail: expect.stringMatching(/^[^\n]+\.$/) as string,
    code,
    outcome: expect.stringMatching(/^(not-applied|unknown)$/) as string,
    retryable: expect.any(Boolean) as boolean,
  })
  expect(response.text).not.toMatch(/\bat .*\.(ts|js)|node_modules|\/src\//)
  return document
}

/** Checks the status, the media type and the fields that every problem document has. */
export function expectProblem(response: RawResponse, status: number, code: string): ProblemDocument {
  expect(response.headers.get('quorate-node')).toBe('n1')
  expect(response.headers.get('cache-control')).toBe('no-store')
  const contentType = response.headers.get('content-type')
  return checkProblem({ status: response.status, contentType, text: response.body.toString() }, status, code)
}

interface Injected {
  readonly statusCode: number
  readonly headers: Readonly<Record<string, unknown>>
  readonly payload: string
}

export function expectInjectedProblem(response: Injected, status: number, code: string): ProblemDocument {
  expect(response.headers['quorate-revision']).toMatch(/^\d+$/)
  expect(response.headers['quorate-node']).toBe('n1')
  expect(response.headers['cache-control']).toBe('no-store')
  const contentType = response.headers['content-type'] as string
  return checkProblem({ status: response.statusCode, contentType, text: response.payload }, status, code)
}
