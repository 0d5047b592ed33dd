// `quorate status --check`: checks whether one node is ready. Health checks run every few seconds, so this module
// imports neither the client nor the table library.
import { request as requestHttp } from 'node:http'
import { request as requestHttps } from 'node:https'
import { WIRE_LIMITS } from '../../api/limits.ts'
import { write } from '../shared/data-io.ts'
import type { DataIo } from '../shared/data-io.ts'
import type { CommonOptions } from '../shared/data-options.ts'
import { EXIT, printable } from '../shared/output.ts'

/** Maximum size of the response body. */
const BODY_BYTES_MAX = 65_536

/** Compensates for the Date header being truncated to whole seconds. */
const HALF_SECOND_MS = 500

interface Readiness {
  readonly isReady: boolean
  /** Either `ready` or the reason why the node is not ready. */
  readonly text: string
  readonly report: unknown
  /** How far the node's clock is ahead of the local clock, accurate to about a second. */
  readonly aheadMs?: number
}

export async function checkStatus(io: DataIo, options: CommonOptions): Promise<void> {
  const [endpoint] = options.endpoints
  const { isReady, text, report } = await probeReadiness(endpoint!, options.timeout ?? WIRE_LIMITS.timeoutMsDefault)
  if (options.json === true) await write(io.stdout, `${JSON.stringify(report ?? { ok: false, error: text })}\n`)
  else if (isReady) await write(io.stdout, 'ready\n')
  else await write(io.stderr, `error: ${endpoint} is not ready: ${printable(text)}\n`)
  io.exitWith(isReady ? EXIT.ok : EXIT.unavailable)
}

export function probeReadiness(endpoint: string, timeoutMs: number): Promise<Readiness> {
  return new Promise((resolve) => {
    const fail = (error: Error): void =>
      resolve({ isReady: false, text: error.message || String(error), report: undefined })
    const signal = AbortSignal.timeout(timeoutMs)
    signal.addEventListener('abort', () => fail(new Error(`no response within ${timeoutMs} ms`)))
    const request = endpoint.startsWith('https:') ? requestHttps : requestHttp
    // Like kubelet probes, skip certificate verification: the request contains no secret, and the certificate may not
    // cover the node's loopback address.
    const options = { signal, agent: false as const, rejectUnauthorized: false }
    const probe = request(`${endpoint}/readyz?verbose`, options, (response) => {
      let body = ''
      response.setEncoding('utf8')
      response.on('data', (chunk: string) => {
        body += chunk
        if (body.length > BODY_BYTES_MAX) response.destroy(new Error('the response is too large'))
      })
      response.on('error', fail)
      const aheadMs = Date.parse(response.headers.date ?? '') + HALF_SECOND_MS - Date.now()
      response.on('end', () =>
        resolve({ ...readinessOf(response.statusCode ?? 0, body), ...(!Number.isNaN(aheadMs) && { aheadMs }) }),
      )
    })
    probe.on('error', fail)
    probe.end()
  })
}

function readinessOf(statusCode: number, body: string): Readiness {
  const report = parse(body)
  const isReady = statusCode === 200 && report?.['ok'] === true
  const checks = Object.entries((report?.['checks'] ?? {}) as Readonly<Record<string, unknown>>)
  const failed = checks.filter(([, line]) => line !== 'ok').map(([name, line]) => `${name}: ${String(line)}`)
  const text = failed.length > 0 ? failed.join('; ') : `it responded with status ${statusCode}`
  return { isReady, text: isReady ? 'ready' : text, report }
}

function parse(body: string): Readonly<Record<string, unknown>> | undefined {
  try {
    const value: unknown = JSON.parse(body)
    return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : undefined
  } catch {
    // The response is not from a Quorate node. The caller reports the status code.
    return undefined
  }
}
