// `quorate status --check`: checks whether one node is ready. Health checks run every few seconds, so this module
// imports neither the client nor the table library.
import { request as requestHttp } from 'node:http'
import { request as requestHttps } from 'node:https'
import type { StoreLocation } from '../../api/json/stores.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import { formatStoreIdentity } from '../../api/store-identity.ts'
import { MAIN_STORE, storeMemberName } from '../../api/stores.ts'
import { withPortOffset } from '../../client/connection/endpoint-address.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import type { CommonOptions } from '../shared/data-options.ts'
import { EXIT, printable } from '../shared/output.ts'

/** Maximum size of the response body. */
const BODY_BYTES_MAX = 65_536

/** The requests to a store's port that may reach the nodes of other machines. */
const ATTEMPTS_MAX = 20

/** Compensates for the Date header being truncated to whole seconds. */
const HALF_SECOND_MS = 500

interface Readiness {
  readonly isReady: boolean
  /** Either `ready` or the reason why the node is not ready. */
  readonly text: string
  readonly report: unknown
  /** The HTTP status, if there was a response. */
  readonly status?: number
  /** The name of the node that responded. */
  readonly node?: string | undefined
  /** Its Quorate-Store header. */
  readonly store?: string | undefined
  /** How far the node's clock is ahead of the local clock, accurate to about a second. */
  readonly aheadMs?: number
}

type StoreOffset = Pick<StoreLocation, 'name' | 'id' | 'offset'>

/**
 * Checks the node and the stores that its machine hosts. Stores on other machines do not count, so that their failures
 * cannot mark this machine as unhealthy.
 */
export async function checkStatus(io: DataIo, options: CommonOptions): Promise<void> {
  const { endpoints, store, timeout = WIRE_LIMITS.timeoutMsDefault } = options
  const endpoint = endpoints[0]!
  const deadlineMs = performance.now() + timeout
  const isOneStore = store !== undefined && store !== MAIN_STORE
  const first = await (isOneStore ? locate(endpoint, store, timeout) : probeReadiness(endpoint, timeout))
  const document = (first.report ?? {}) as { stores?: StoreOffset[]; shards?: StoreOffset[] }
  const hosted = store === MAIN_STORE ? [] : (document.stores ?? [])
  const stores = isOneStore ? (document.shards ?? [document as StoreOffset]) : hosted
  const check = async ({ name, id, offset }: StoreOffset, attempts: number): Promise<readonly string[]> => {
    const leftMs = Math.max(1, Math.round(deadlineMs - performance.now()))
    const { isReady, text, node, store: responder } = await probeReadiness(withPortOffset(endpoint, offset), leftMs)
    // A machine may relay a store's port until its own node listens. A load balancer reaches that node sooner or later.
    const isRelayed = !isOneStore && node !== undefined && node !== storeMemberName(name, first.node ?? '')
    if (isRelayed && attempts < ATTEMPTS_MAX) return check({ name, id, offset }, attempts + 1)
    if (isOneStore && isReady && !isNodeOf({ name, id }, node, responder))
      return [`store ${name}: its port leads to the node ${node} of another store`]
    return isReady && !isRelayed ? [] : [`store ${name}: ${isRelayed ? 'its node has not started yet' : text}`]
  }
  const failures = first.isReady ? (await Promise.all(stores.map((one) => check(one, 1)))).flat() : [first.text]
  const [isReady, error] = [failures.length === 0, failures.join('; ')]
  const isSummarized = isOneStore || first.report === undefined || isReady !== first.isReady
  const report = isSummarized ? { ok: isReady, ...(!isReady && { error }) } : first.report
  const reporter = first.node === undefined ? '' : ` (reported by ${first.node})`
  if (options.json === true) await write(io.stdout, `${JSON.stringify(report)}\n`)
  else if (isReady) await write(io.stdout, 'ready\n')
  else await write(io.stderr, `error: ${endpoint} is not ready: ${printable(error + reporter)}\n`)
  io.exitWith(isReady ? EXIT.ok : EXIT.unavailable)
}

/** Nodes of 0.4.0 reveal only the name of their store, as a prefix of their own. */
const isNodeOf = ({ name, id }: Pick<StoreOffset, 'name' | 'id'>, node = '', store?: string): boolean =>
  store === undefined ? node.startsWith(storeMemberName(name, '')) : store === formatStoreIdentity({ name, id })

/** Looks up a store. The result is ready if the store exists, and its report is the store's location. */
const locate = (endpoint: string, store: string, timeoutMs: number): Promise<Readiness> =>
  probe(`${endpoint}/v1/stores/${store}`, timeoutMs, (statusCode, body) => {
    const report = parse(body)
    const isReady = statusCode === 200 && (typeof report?.['offset'] === 'number' || Array.isArray(report?.['shards']))
    const detail = report?.['detail']
    return { isReady, text: typeof detail === 'string' ? detail : `it responded with status ${statusCode}`, report }
  })

export const probeReadiness = (endpoint: string, timeoutMs: number): Promise<Readiness> =>
  probe(`${endpoint}/readyz?verbose`, timeoutMs, readinessOf)

function probe(url: string, timeoutMs: number, read: typeof readinessOf): Promise<Readiness> {
  return new Promise((resolve) => {
    const fail = (error: NodeJS.ErrnoException): void => {
      const advice = error.code === 'EPROTO' ? '. Use http:// if this port does not use TLS' : ''
      resolve({ isReady: false, text: (error.message.trim() || String(error)) + advice, report: undefined })
    }
    const signal = AbortSignal.timeout(timeoutMs)
    signal.addEventListener('abort', () => fail(new Error(`no response within ${timeoutMs} ms`)))
    const request = url.startsWith('https:') ? requestHttps : requestHttp
    // Like kubelet probes, skip certificate verification: the request contains no secret, and the certificate may not
    // cover the node's loopback address.
    const options = { signal, agent: false as const, rejectUnauthorized: false }
    const pending = request(url, options, (response) => {
      let body = ''
      response.setEncoding('utf8')
      response.on('data', (chunk: string) => {
        body += chunk
        if (body.length > BODY_BYTES_MAX) response.destroy(new Error('the response is too large'))
      })
      response.on('error', fail)
      const aheadMs = Date.parse(response.headers.date ?? '') + HALF_SECOND_MS - Date.now()
      const node = response.headers['quorate-node']?.toString()
      const store = response.headers['quorate-store']?.toString()
      const status = response.statusCode ?? 0
      response.on('end', () =>
        resolve({ ...read(status, body), status, node, store, ...(!Number.isNaN(aheadMs) && { aheadMs }) }),
      )
    })
    pending.on('error', fail)
    pending.end()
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
