// The entry point of a worker thread that runs a node. It posts events to the parent thread, and closes the node on any
// message from the parent.
import { parentPort, workerData } from 'node:worker_threads'
import { ConfigError } from '../config/index.ts'
import { present } from '../lib/assert.ts'
import type { Logger } from '../node/ports.ts'
import type { EmbedOptions } from './embed-options.ts'
import { startNode } from './start.ts'
import type { News, ToldError } from './thread-keeper.ts'

const port = present(parentPort ?? undefined, 'the port of a thread')
const tell = (news: News): void => port.postMessage(news)

const toldError = (error: unknown): ToldError => ({
  message: error instanceof Error ? error.message : String(error),
  code: (error as { code?: string }).code,
  problems: error instanceof ConfigError ? error.problems : undefined,
})

/** Converts log fields to plain data for `postMessage`: errors become strings, and functions are dropped. */
const plain = (fields: object): Record<string, unknown> =>
  JSON.parse(
    JSON.stringify(fields, (_, value: unknown) => (value instanceof Error ? (value.stack ?? String(value)) : value)),
  )

const logAt =
  (level: keyof Logger): Logger['info'] =>
  (fields, message) =>
    tell({ kind: 'log', level, fields: plain(fields), message })

try {
  const logger = { debug: logAt('debug'), info: logAt('info'), warn: logAt('warn'), error: logAt('error') }
  const node = await startNode({ ...(workerData as EmbedOptions), logger })
  tell({ kind: 'ready', address: present(node.httpAddress, 'the address of the port') })
  void node.failed.then((error) => tell({ kind: 'failed', error: toldError(error) }))
  port.once('message', () => void node.close().finally(() => port.close()))
} catch (error) {
  tell({ kind: 'refused', error: toldError(error) })
  port.close()
}
