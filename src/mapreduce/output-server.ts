// Serves a worker's map outputs over HTTP. Each remote reducer fetches only its own partition.
import { createHash, timingSafeEqual } from 'node:crypto'
import { createReadStream } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { networkInterfaces } from 'node:os'
import { Readable } from 'node:stream'
import Fastify from 'fastify'
import { messageOf } from '../lib/errors.ts'
import { JobError } from './job-error.ts'
import type { LocalOutputs } from './local-outputs.ts'
import type { PoolState } from './pool-state.ts'
import { endOf, runsOf, type SortedRun } from './run-file.ts'
import { listenOptions } from '../lib/dual-stack.ts'

export interface OutputListenAddress {
  readonly host: string
  readonly port: number
}

export interface OutputServer {
  readonly port: number
  /** Starts serving these outputs. */
  offer(outputs: LocalOutputs): void
  close(): Promise<void>
}

interface OutputParams {
  readonly job: string
  readonly output: string
  readonly reducer: string
}

/** A client that presents the token of a running job may read this worker's outputs for that job. */
export async function serveOutputs(state: PoolState, listen: OutputListenAddress): Promise<OutputServer> {
  let outputs: LocalOutputs | undefined
  const app = Fastify({ forceCloseConnections: true })
  app.get<{ Params: OutputParams }>('/outputs/:job/:output/:reducer', (request, reply) => {
    const { job, output, reducer } = request.params
    const record = state.jobs.get(job)?.record
    if (record?.phase !== 'running' || !isEqual(request.headers.authorization, `Bearer ${record.token}`))
      return reply.code(403).send({ error: { code: 'FORBIDDEN', message: 'the token of a running job is required' } })
    // Request parameters are looked up in a map and never used to build a path.
    const path = outputs?.find(job, output)
    const number = /^\d{1,4}$/.test(reducer) ? Number(reducer) : Infinity
    const runs = path === undefined || number >= record.reducers ? undefined : runsOf(path, number)
    if (runs === undefined)
      return reply.code(404).send({ error: { code: 'NOT_FOUND', message: 'this worker has no such output' } })
    const { length, bytes } = excerpt(runs, number)
    return reply.type('application/octet-stream').header('content-length', length).send(Readable.from(bytes))
  })
  try {
    await app.listen(listenOptions(listen.host, listen.port))
  } catch (error) {
    throw new JobError(`cannot start the server for map outputs: ${messageOf(error)}`)
  }
  return {
    port: (app.server.address() as AddressInfo).port,
    offer(those) {
      outputs = those
    },
    close: () => app.close(),
  }
}

/** Compares in constant time. */
function isEqual(given: string | undefined, expected: string): boolean {
  const [one, other] = [given ?? '', expected].map((text) => createHash('sha256').update(text).digest())
  return timingSafeEqual(one!, other!)
}

/** Streams one reducer's runs as a valid run file. */
function excerpt(runs: readonly SortedRun[], reducer: number): { length: number; bytes: AsyncIterable<Uint8Array> } {
  let length = 0
  const own = runs.map(({ from, to, checksum }) => [length, (length += to - from), checksum] as const)
  const end = Buffer.from(endOf([...Array.from({ length: reducer }, () => []), own]))
  return { length: length + end.length, bytes: read(runs, end) }
}

async function* read(runs: readonly SortedRun[], end: Uint8Array): AsyncGenerator<Uint8Array> {
  for (const { path, from, to } of runs)
    yield* createReadStream(path, { start: from, end: to - 1 }) as AsyncIterable<Uint8Array>
  yield end
}

/** Returns the first address of this machine that other machines are likely to reach. */
export function ownAddress(interfaces: ReturnType<typeof networkInterfaces> = networkInterfaces()): string {
  const all = Object.values(interfaces).flatMap((addresses) => addresses ?? [])
  // Skip link-local addresses (fe80:: and 169.254.0.0/16).
  const others = all.filter(({ internal, address }) => !internal && !/^(?:fe80|169\.254)/i.test(address))
  const best = others.find(({ family }) => family === 'IPv4') ?? others[0]
  return best?.address ?? '127.0.0.1'
}
