// Sends requests to the node that served the UI, and handles the token, timeouts, errors and retries.
import { Observable } from '../components/store.ts'

/**
 * The base URL of the node, which may include a reverse proxy's path prefix. It has no trailing slash. Credentials in
 * the page's URL are omitted, because browsers reject requests to URLs that contain them.
 */
export const BASE_URL = `${location.origin}${location.pathname}`.replace(/\/$/, '')

/** The name of this page among the callers, and as the author of changes without an account. */
export const CLIENT_NAME = 'web page'

const TOKEN = 'quorate-token'

/** The token that the user entered. It is kept until the tab is closed. */
export const token = new Observable(sessionStorage.getItem(TOKEN) ?? '')
token.subscribe((value) => (value === '' ? sessionStorage.removeItem(TOKEN) : sessionStorage.setItem(TOKEN, value)))

/** True when the node has rejected a request because the token is missing or invalid. */
export const isLoginNeeded = new Observable(false)

/** The latest known revision of the store, from the node's status or from a write of this page. */
export const storeRevision = new Observable<number | undefined>(undefined)

/** Incremented after each write of this page that may have been applied, so that lists reload. */
export const writeCount = new Observable(0)

/** An error response from the node. The code is UNREACHABLE if there was no response. */
export class RequestError extends Error {
  readonly status: number
  readonly code: string
  /** Distinguishes errors that have the same code. */
  readonly reason: unknown
  readonly retryable: boolean
  /** Whether a write may have been applied despite the error. */
  readonly isUnknown: boolean
  /** With COMPACTED, the oldest revision that can still be read. */
  readonly compactRevision: number | undefined

  constructor(status: number, problem: Readonly<Record<string, unknown>>) {
    super(typeof problem['detail'] === 'string' ? problem['detail'] : `The request failed with status ${status}.`)
    this.status = status
    this.code = typeof problem['code'] === 'string' ? problem['code'] : ''
    this.reason = problem['reason']
    this.retryable = problem['retryable'] === true
    this.isUnknown = problem['outcome'] === 'unknown'
    this.compactRevision = problem['compactRevision'] as number | undefined
  }
}

const MAY_BE_APPLIED = 'The change may have been applied; check before you repeat it.'

function noResponse(status: number, detail: string, isWrite: boolean): RequestError {
  const problem = isWrite ? { detail: `${detail} ${MAY_BE_APPLIED}`, outcome: 'unknown' } : { detail }
  return new RequestError(status, { ...problem, code: 'UNREACHABLE', retryable: true })
}

/**
 * The error for a response that came from an intermediary, such as a proxy or a login page, rather than from the node.
 */
const proxyError = (status: number, isWrite: boolean): RequestError =>
  noResponse(status, `A proxy responded instead of the node${status === 200 ? '' : ` (status ${status})`}.`, isWrite)

/** Whether the node responded with this status. That of a proxy says nothing about the data. */
export const isNodeStatus = (error: unknown, status: number): boolean =>
  error instanceof RequestError && error.code !== 'UNREACHABLE' && error.status === status

/** How far the node's clock is ahead of the browser's. */
let skewMs = 0
/**
 * Clock skew below this threshold is ignored, because the Date header has one-second resolution and responses take time
 * to arrive.
 */
const SKEW_TOLERANCE_MS = 5_000

/** Returns the time by the node's clock, so that ages are correct even if the browser's clock is wrong. */
export const nodeNow = (): number => Date.now() + skewMs

function readClock({ headers }: Response): void {
  const apartMs = Date.parse(headers.get('Date') ?? '') - Date.now()
  if (!Number.isNaN(apartMs)) skewMs = Math.abs(apartMs) < SKEW_TOLERANCE_MS ? 0 : apartMs
}

export interface ApiRequestOptions {
  readonly method?: 'GET' | 'HEAD' | 'PUT' | 'POST' | 'DELETE'
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: BodyInit
  readonly signal?: AbortSignal | undefined
  /** Timeout for receiving the response headers. */
  readonly timeoutMs?: number
}

/** Resolves with a successful response. Rejects with a RequestError, or with the abort reason of `signal`. */
export async function request(path: string, options: ApiRequestOptions = {}): Promise<Response> {
  const { method = 'GET', headers = {}, body, signal, timeoutMs = 10_000 } = options
  const controller = new AbortController()
  const timer = setTimeout(() => controller.abort(), timeoutMs)
  const isWrite = method !== 'GET' && method !== 'HEAD'
  const authorization = token.value === '' ? {} : { Authorization: `Bearer ${token.value}` }
  let response: Response
  try {
    response = await fetch(BASE_URL + path, {
      method,
      headers: { ...headers, ...authorization, 'Quorate-Client': CLIENT_NAME },
      ...(body === undefined ? {} : { body }),
      signal: signal === undefined ? controller.signal : AbortSignal.any([signal, controller.signal]),
      cache: 'no-store',
    })
    // If the connection breaks within the response, the outcome of a write is unknown too.
    if (isWrite) await response.clone().arrayBuffer()
    if (isWrite && response.headers.has('Quorate-Revision'))
      storeRevision.set(Number(response.headers.get('Quorate-Revision')))
  } catch (error) {
    if (signal?.aborted === true) throw error
    throw noResponse(0, isWrite ? 'The node did not respond.' : 'This node is unreachable.', isWrite)
  } finally {
    clearTimeout(timer)
    if (isWrite) writeCount.set(writeCount.value + 1)
  }
  readClock(response)
  const hasNodeHeader = response.headers.has('Quorate-Revision') || response.headers.has('Quorate-Node')
  // Any body is a valid value, so only the header distinguishes one from a proxy's page. Other responses are parsed.
  if (response.ok && (hasNodeHeader || !path.startsWith('/v1/kv64/'))) return response
  const problem = ((await response.json().catch(() => null)) ?? {}) as Record<string, unknown>
  // The errors of gateways may have a `code` too, and HEAD responses have no body.
  if (problem['outcome'] === undefined && !hasNodeHeader) throw proxyError(response.status, isWrite)
  if (response.status === 401) isLoginNeeded.set(true)
  throw new RequestError(response.status, problem)
}

/** Parses the JSON body of a successful response. */
export async function parse<T>(response: Response, signal: AbortSignal | undefined, isWrite = false): Promise<T> {
  try {
    return (await response.json()) as T
  } catch (error) {
    if (signal?.aborted === true) throw error
    throw proxyError(response.status, isWrite)
  }
}

export const json = async <T>(path: string, options?: ApiRequestOptions): Promise<T> =>
  parse<T>(await request(path, options), options?.signal)

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

/** How long a write is retried, for example during a leader election. */
const RETRY_DEADLINE_MS = 30_000

/**
 * Sends a write and retries it until its outcome is known. All attempts use the same Idempotency-Key, so the write is
 * applied at most once. `onWait` is called before each retry.
 */
export async function write(
  path: string,
  options: ApiRequestOptions,
  onWait: (error: RequestError) => void,
): Promise<Response> {
  const key = Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, '0')).join(
    '',
  )
  const headers = { ...options.headers, 'Idempotency-Key': key }
  const deadline = Date.now() + RETRY_DEADLINE_MS
  let unknown: RequestError | undefined
  for (;;) {
    try {
      return await request(path, { ...options, headers })
    } catch (error) {
      if (!(error instanceof RequestError) || !error.retryable) throw error
      if (error.isUnknown) unknown = error
      // A later rejection says nothing about an attempt whose outcome is unknown.
      if (Date.now() > deadline) throw unknown ?? error
      onWait(error)
      await pause(500)
    }
  }
}
