// GET /v1/backup: streams the entire state as a file for `quorate restore`. The file ends with a checksum, so a
// truncated response cannot be mistaken for a backup.
import type { FastifyReply } from 'fastify'
import { compressed } from '../../backup/compression.ts'
import { writeBackup } from '../../backup/frames.ts'
import { preambleOf } from '../../backup/preamble.ts'
import type { StateCopy } from '../../node/facade.ts'
import { timeoutOf } from '../commands.ts'
import type { Handler, HttpContext } from '../context.ts'
import type { Registration } from '../connections/streams.ts'

export function backupRoute(context: HttpContext, release: string): Handler {
  const { edge, streams } = context
  return (request, reply) => {
    const timeoutMs = timeoutOf(request.originalUrl)
    const receiver = new Receiver(reply)
    const registration = streams.register(request, { onGone: () => receiver.leave(), onDrain: () => {} })
    const node = edge.nodeFor(request)
    node.copyState(timeoutMs).then(
      (copy) =>
        send(context, receiver, copy, release, registration).catch((error: unknown) =>
          edge.fail(request, reply, error),
        ),
      (error: unknown) => {
        registration.leave()
        edge.fail(request, reply, error)
      },
    )
  }
}

async function send(
  { edge }: HttpContext,
  receiver: Receiver,
  copy: StateCopy,
  release: string,
  registration: Registration,
): Promise<void> {
  const { term, index, revision, digest, keys, clusterVersion, members, clusterTimeMs } = copy
  const { name: member, clusterId, life, lostClusters } = edge.node.identity()
  const facts = { release, clusterVersion, clusterId, life, member, takenAtMs: Date.now(), clusterTimeMs }
  const preamble = preambleOf({ ...facts, term, index, revision, digest, keys, members, lostClusters })
  try {
    const headers = edge.head(revision)
    headers.push('Content-Type', 'application/octet-stream', 'Cache-Control', 'no-store')
    headers.push('Content-Disposition', `attachment; filename="${member}-${revision}.backup"`)
    if (receiver.reply.request.method === 'HEAD') return edge.finish(receiver.reply, 200, headers, undefined)
    receiver.reply.hijack()
    receiver.reply.request.record?.answered()
    if (!receiver.isGone) receiver.reply.raw.writeHead(200, headers)
    for await (const frame of writeBackup(preamble, compressed('state', copy.chunks()), undefined)) {
      if (receiver.isGone) return
      await receiver.take(frame)
    }
    receiver.reply.raw.end()
  } finally {
    registration.leave()
    await copy.close().catch((error: unknown) => edge.report(error))
  }
}

/** Writes the backup to the client, with backpressure. */
class Receiver {
  readonly reply: FastifyReply
  isGone = false
  #wake: (() => void) | undefined

  constructor(reply: FastifyReply) {
    this.reply = reply
  }

  leave(): void {
    this.isGone = true
    this.#wake?.()
  }

  /** Resolves when the socket can accept more data or the client has disconnected. */
  async take(bytes: Uint8Array): Promise<void> {
    if (this.reply.raw.write(bytes)) return
    await new Promise<void>((resolve) => {
      this.#wake = resolve
      this.reply.raw.once('drain', resolve)
    })
  }
}
