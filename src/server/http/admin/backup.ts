// GET /v1/backup: streams the entire state as a file for `quorate restore`. The file ends with a checksum, so a
// truncated response cannot be mistaken for a backup.
import { compressed } from '../../../backup/format/compression.ts'
import { writeBackup } from '../../../backup/format/frames.ts'
import { preambleOf } from '../../../backup/format/preamble.ts'
import type { StateCopy } from '../../../node/facade.ts'
import type { HttpContext } from '../context.ts'
import { UNTRANSFORMED } from '../responses/line-streams.ts'
import type { StreamRegistration } from '../connections/streams.ts'
import { endpoint } from '../endpoint.ts'
import type { HttpReply } from '../exchange.ts'
import { timeoutMs } from '../parsing/query.ts'
import * as param from '../parsing/parameters.ts'

export const backupEndpoint = endpoint({
  method: 'GET',
  path: '/v1/backup',
  operationId: 'downloadBackup',
  summary: 'Download a backup that includes every write acknowledged before the request',
  permission: { byNode: 'backup' },
  parameters: param.TIMEOUT,
  responses: { 200: { description: 'A file for quorate restore', types: ['application/octet-stream'] } },
  responseHeaders: { 'Content-Disposition': 'A file name with the member and the revision' },
  handle({ context, responder, request, reply, query }) {
    const timeout = timeoutMs(query)
    const sink = new BackupSink(reply)
    const registration = context.streams.register(request, { onGone: () => sink.leave(), onDrain: () => {} })
    const node = responder.nodeFor(request)
    node.copyState(timeout).then(
      (copy) =>
        send(context, sink, copy, registration).catch((error: unknown) => responder.fail(request, reply, error)),
      (error: unknown) => {
        registration.leave()
        responder.fail(request, reply, error)
      },
    )
  },
})

async function send(
  { responder, services }: HttpContext,
  sink: BackupSink,
  copy: StateCopy,
  registration: StreamRegistration,
): Promise<void> {
  const { term, index, revision, digest, keys, clusterVersion, members, clusterTimeMs } = copy
  const { name: member, clusterId, life, lostClusters, store } = responder.node.identity()
  const { release } = services.versions
  const metadata = { release, clusterVersion, clusterId, life, store, member, takenAtMs: Date.now(), clusterTimeMs }
  const preamble = preambleOf({ ...metadata, term, index, revision, digest, keys, members, lostClusters })
  try {
    const headers = responder.head(revision)
    headers.push('Content-Type', 'application/octet-stream', ...UNTRANSFORMED)
    headers.push('Content-Disposition', `attachment; filename="${member}-${revision}.backup"`)
    if (sink.reply.request.method === 'HEAD') return responder.finish(sink.reply, 200, headers, undefined)
    sink.reply.request.record.responded()
    if (!sink.isGone) sink.reply.writeHead(200, headers)
    for await (const frame of writeBackup(preamble, compressed('state', copy.chunks()), undefined)) {
      if (sink.isGone) return
      await sink.take(frame)
    }
    sink.reply.end()
  } finally {
    registration.leave()
    await copy.close().catch((error: unknown) => responder.report(error))
  }
}

/** Writes the backup to the client, with backpressure. */
class BackupSink {
  readonly reply: HttpReply
  isGone = false
  #wake: (() => void) | undefined

  constructor(reply: HttpReply) {
    this.reply = reply
  }

  leave(): void {
    this.isGone = true
    this.#wake?.()
  }

  /** Resolves when the socket can accept more data or the client has disconnected. */
  async take(bytes: Uint8Array): Promise<void> {
    if (this.reply.write(bytes)) return
    await new Promise<void>((resolve) => {
      this.#wake = resolve
      this.reply.once('drain', resolve)
    })
  }
}
