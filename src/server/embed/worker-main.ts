// The entry point of a worker thread that runs a node. It posts events to the parent thread, and closes the node on any
// message from the parent.
import { parentPort, workerData } from 'node:worker_threads'
import { messageOf } from '../../lib/errors.ts'
import { ConfigError } from '../config/index.ts'
import { present } from '../../lib/assert.ts'
import type { Logger } from '../../node/ports.ts'
import type { EmbedOptions } from './embed-options.ts'
import { startNode } from './start.ts'
import type { WorkerMessage, SerializedWorkerError } from './worker-supervisor.ts'

const port = present(parentPort ?? undefined, 'the port of a thread')
const post = (message: WorkerMessage): void => port.postMessage(message)

const serializeError = (error: unknown): SerializedWorkerError => ({
  message: messageOf(error),
  code: (error as { code?: string }).code,
  problems: error instanceof ConfigError ? error.problems : undefined,
})

/** Converts log fields to plain data for `postMessage`: errors become strings, and functions are dropped. */
const toCloneable = (fields: object): Record<string, unknown> =>
  JSON.parse(
    JSON.stringify(fields, (_, value: unknown) => (value instanceof Error ? (value.stack ?? String(value)) : value)),
  )

const logAt =
  (level: keyof Logger): Logger['info'] =>
  (fields, message) =>
    post({ kind: 'log', level, fields: toCloneable(fields), message })

try {
  const logger = { debug: logAt('debug'), info: logAt('info'), warn: logAt('warn'), error: logAt('error') }
  const node = await startNode({ ...(workerData as EmbedOptions), logger })
  post({ kind: 'ready', address: present(node.httpAddress, 'the address of the port') })
  void node.failed.then((error) => post({ kind: 'failed', error: serializeError(error) }))
  const report = (error: unknown): void => post({ kind: 'close-failed', error: serializeError(error) })
  port.once(
    'message',
    () =>
      void node
        .close()
        .catch(report)
        .finally(() => port.close()),
  )
} catch (error) {
  post({ kind: 'refused', error: serializeError(error) })
  port.close()
}
