// Attaches change metadata (the client's name and the write's note) to commands. Older nodes reject an entire batch if
// any command has metadata, so the client probes the cluster version before sending any.
import { HISTORY_VERSION } from '../../api/cluster-version.ts'
import type { ClientCommand } from '../../api/commands.ts'
import { isKeyCommand } from '../../api/operations/table.ts'
import { checkAnnotation, type ChangeAnnotation } from '../../api/change-metadata.ts'
import { DecodeError } from '../../lib/bytes.ts'
import { parseCluster } from '../connection/admin-responses.ts'
import { ResponseError } from '../connection/responses.ts'
import type { TransportResponse } from '../connection/transport.ts'
import { Call } from '../connection/call.ts'
import type { CallHost, WriteCallOptions } from '../connection/call-host.ts'
import { clusterRequest } from '../connection/requests.ts'
import { ClientError, argumentError } from '../errors/client-error.ts'
import { timeoutError, waitFor } from './write-order.ts'

/**
 * Bounds on the interval between probes while an upgrade is unfinished. Writes omit the client's name in the meantime.
 */
const REPROBE = { msMin: 500, msMax: 60_000 } as const

export interface ResolvedMetadata {
  /** Undefined if the cluster cannot store metadata. */
  readonly annotation: ChangeAnnotation | undefined
  /** The timeout that remains for the write. */
  readonly timeoutMs: number | undefined
}

export class ChangeMetadataSource {
  readonly #host: CallHost
  readonly #client: string
  /** True once all members support metadata. It never becomes false again. */
  #isSupported = false
  #nextProbeAtMs = -Infinity
  #pauseMs: number = REPROBE.msMin
  /** The probe in progress, shared by all writes. Resolves with its error, if any. */
  #probe: Promise<ClientError | undefined> | undefined

  /** `client` is the client's name, or ''. Throws a ClientError if the name is invalid. */
  constructor(host: CallHost, client: string) {
    this.#host = host
    this.#client = client
    check({ client, note: '' })
  }

  /** Returns whether a write with this note has no metadata. */
  isEmpty(note: string | undefined): boolean {
    return this.#client === '' && (note === undefined || note === '')
  }

  /**
   * Returns the metadata as JSON fields. No probe is needed, because the routes that take these fields all support
   * them.
   */
  members(note = ''): { readonly client?: string; readonly note?: string } {
    const client = this.#client
    check({ client, note })
    return { ...(client === '' ? {} : { client }), ...(note === '' ? {} : { note }) }
  }

  /** Returns the metadata for a write if the cluster is known to support it. */
  ifSupported(note = ''): ChangeAnnotation | undefined {
    const annotation = { client: this.#client, note }
    check(annotation)
    return this.#isSupported ? annotation : undefined
  }

  /**
   * Resolves the metadata for a write. If the probe fails or the upgrade is unfinished, the name is omitted and a write
   * with a note is rejected.
   */
  async of({ name, note = '', timeoutMs, signal }: WriteCallOptions): Promise<ResolvedMetadata> {
    const { clock, timing } = this.#host.context
    const annotation = { client: this.#client, note }
    check(annotation)
    if (this.#isSupported) return { annotation, timeoutMs }
    const deadline = timing.deadline(timeoutMs)
    let failure: ClientError | undefined
    const mustProbe = (): boolean => !this.#isSupported && (note !== '' || clock.now() >= this.#nextProbeAtMs)
    while (mustProbe() && !isAborted(signal)) {
      const isOwn = this.#probe === undefined
      this.#probe ??= this.#probeVersion(name, timeoutMs)
      failure = await waitFor(this.#host.context, this.#probe, isOwn ? undefined : deadline, signal)
      // A probe started by another write may have had a shorter timeout, so try again.
      if (isOwn || deadline.leftMs <= 0) break
    }
    const { leftMs, stepMs } = deadline
    // If no endpoint was reachable, do not try them again. If the cluster is still starting, sending the write now
    // could apply it without its author.
    if (failure?.code === 'UNAVAILABLE' || failure?.code === 'NO_LEADER') throw failure
    // The write itself reports the abort.
    if (isAborted(signal)) return { annotation: undefined, timeoutMs: stepMs }
    if (leftMs < 1) throw failure ?? timeoutError(name, deadline.timeoutMs)
    if (this.#isSupported) return { annotation, timeoutMs: stepMs }
    if (note !== '') throw failure ?? argumentError('UPGRADE_PENDING', `${name} was rejected: ${UPGRADE_HINT}`)
    return { annotation: undefined, timeoutMs: stepMs }
  }

  async #probeVersion(name: string, timeout: number | undefined): Promise<ClientError | undefined> {
    const { context } = this.#host
    const call = new Call(
      context,
      { ...clusterRequest(), name, parse: parseSettledVersion },
      { timeout, signal: undefined },
    )
    try {
      const clusterVersion = await this.#host.track(call)
      this.#isSupported = clusterVersion >= HISTORY_VERSION
      this.#nextProbeAtMs = context.clock.now() + this.#pauseMs
      this.#pauseMs = Math.min(REPROBE.msMax, 2 * this.#pauseMs)
      return undefined
    } catch (error) {
      if (!(error instanceof ClientError)) throw error
      return error
    } finally {
      this.#probe = undefined
    }
  }
}

/** A new cluster is about to raise its version, so the probe is retried until it has. */
function parseSettledVersion(response: TransportResponse): number {
  const { clusterVersion, bootstrapping } = parseCluster(response)
  if (bootstrapping !== true) return clusterVersion
  const message = 'the new cluster is still starting; check that all of its initial members are running'
  throw new ResponseError({ kind: 'NO_LEADER', code: 'NO_LEADER', outcome: 'not-applied', retryable: true, message })
}

const isAborted = (signal: AbortSignal | undefined): boolean => signal?.aborted === true

const UPGRADE_HINT =
  'notes are not supported until the cluster upgrade is finished; run quorate upgrade finish, or omit the note'

function check(annotation: ChangeAnnotation): void {
  try {
    checkAnnotation(annotation)
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error
    throw argumentError('BAD_PARAMETER', error.message)
  }
}

export type AnnotatedCommand = Extract<ClientCommand, { readonly annotation?: ChangeAnnotation }>

/** Returns whether the command appears in the history. */
export const changesKeys = (command: ClientCommand): command is AnnotatedCommand =>
  isKeyCommand(command) || command.op === 'lease-revoke'

/** Returns the metadata as query parameters. */
export const metadataQuery = ({ client, note }: ChangeAnnotation): string[] =>
  Object.entries({ client, note }).flatMap(([name, text]) =>
    text === '' ? [] : [`${name}=${encodeURIComponent(text)}`],
  )
