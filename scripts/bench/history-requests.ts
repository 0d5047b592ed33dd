// Sends one read or write over HTTP, using each store's API, and records its outcome in the history.
import type { Pool } from 'undici'
import type { HistoryRecorder } from '../../test/system/linearizability/history.ts'
import type { RegisterInput, RegisterOutput } from '../../test/system/linearizability/models/register.ts'
import { base64, type Dialect } from './load/requests.ts'

export type Recorder = HistoryRecorder<RegisterInput, RegisterOutput>

export interface Register {
  readonly key: string
  readonly recorder: Recorder
}

export interface Requester {
  readonly pool: Pool
  readonly dialect: Dialect
  /** Identifies the client in messages. */
  readonly name: string
}

interface OperationResult {
  readonly status: number
  readonly text: string
}

export async function write(
  { pool, dialect, name }: Requester,
  { key, recorder }: Register,
  value: number,
): Promise<void> {
  const id = recorder.invoke(name, { op: 'write', value })
  try {
    const { status, text } = await (dialect === 'etcd'
      ? post(pool, '/v3/kv/put', { key: base64(key), value: base64(String(value)) })
      : ask(pool, 'PUT', `/v1/kv/${key}`, String(value)))
    if (status < 300) recorder.complete(id, { kind: 'written' })
    else if (isRefused(text)) recorder.refuse(id)
    else recorder.giveUp(id)
  } catch (error) {
    // A refused connection means that nothing was sent. After a lost connection the outcome of the write is unknown.
    if ((error as NodeJS.ErrnoException).code === 'ECONNREFUSED') recorder.refuse(id)
    else recorder.giveUp(id)
  }
}

/** Returns true if the request got a valid response. */
export async function read({ pool, dialect, name }: Requester, { key, recorder }: Register): Promise<boolean> {
  const id = recorder.invoke(name, { op: 'read' })
  try {
    const { status, text } = await (dialect === 'etcd'
      ? post(pool, '/v3/kv/range', { key: base64(key) })
      : ask(pool, 'GET', `/v1/kv/${key}`, null))
    const value = dialect === 'etcd' ? etcdValue(status, text) : quorateValue(status, text)
    if (value !== undefined) {
      recorder.complete(id, { kind: 'read', value })
      return true
    }
  } catch {
    // A failed request is treated as a read without a response.
  }
  // A read without a response observed nothing.
  recorder.giveUp(id)
  return false
}

/** Returns null if the key does not exist, and undefined if the response is invalid. */
function quorateValue(status: number, text: string): number | null | undefined {
  if (status === 200) return Number(text)
  return status === 404 ? null : undefined
}

function etcdValue(status: number, text: string): number | null | undefined {
  if (status !== 200) return undefined
  const [found] = (JSON.parse(text) as { readonly kvs?: readonly { readonly value: string }[] }).kvs ?? []
  return found === undefined ? null : Number(Buffer.from(found.value, 'base64').toString('latin1'))
}

const post = (pool: Pool, path: string, body: object): Promise<OperationResult> =>
  ask(pool, 'POST', path, JSON.stringify(body))

async function ask(
  pool: Pool,
  method: 'GET' | 'PUT' | 'POST',
  path: string,
  body: string | null,
): Promise<OperationResult> {
  const response = await pool.request({ method, path, body })
  return { status: response.statusCode, text: await response.body.text() }
}

/** Whether the error guarantees that the write never takes effect. */
function isRefused(text: string): boolean {
  try {
    return (JSON.parse(text) as { readonly outcome?: string }).outcome === 'not-applied'
  } catch {
    // The body is not a JSON error from the store, so it guarantees nothing.
    return false
  }
}
