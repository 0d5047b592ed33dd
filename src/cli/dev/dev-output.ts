// The output of `quorate dev`: log lines prefixed with the node's name, and a banner once a leader is elected.
import { get } from 'node:http'
import { basename, relative } from 'node:path'
import { Transform } from 'node:stream'
import { StringDecoder } from 'node:string_decoder'
import { LineSplitter } from '../../lib/lines.ts'
import { CURL, shellQuote } from '../../platform/shell.ts'
import type { DevNode } from './dev-plan.ts'

/** Longer lines are split to bound memory use. */
const LINE_BYTES_MAX = 65_536

/** Prefixes each line. The transform stream propagates backpressure to the node. */
export function prefixLines(prefix: string): Transform {
  const splitter = new LineSplitter()
  // The decoder carries over a character that spans two parts of an overlong line.
  const decoder = new StringDecoder('utf8')
  const format = (line: Uint8Array): string => `${prefix} ${decoder.write(line)}\n`
  return new Transform({
    transform(chunk: Buffer, _encoding, done) {
      const lines = splitter.push(chunk)
      if (splitter.pendingBytes > LINE_BYTES_MAX) lines.push(splitter.flush())
      done(null, lines.map(format).join(''))
    },
    flush(done) {
      done(null, splitter.pendingBytes === 0 ? '' : format(splitter.flush()))
    },
  })
}

/** The command that invokes this program from the current directory. */
export function commandName(script: string | undefined, cwd: string): string {
  if (script === undefined || basename(script) === 'quorate') return 'quorate'
  return `node ${shellQuote(relative(cwd, script))}`
}

export interface Banner {
  readonly nodes: readonly DevNode[]
  /** The number of nodes that know the leader. */
  readonly upCount: number
  readonly leader: string
  readonly dataDir: string
  readonly command: string
  /** Descriptions of the membership changes. */
  readonly changes: readonly string[]
  /** The CA certificate, if HTTPS is enabled. */
  readonly caFile?: string | undefined
}

export function bannerText({ nodes, upCount, leader, dataDir, command, changes, caFile }: Banner): string {
  const isDefault = nodes.length === 3 && nodes[0]!.httpPort === 7700 && caFile === undefined
  const urls = nodes.map(({ url }) => (caFile === undefined ? url : url.replace('http:', 'https:')))
  const [curl, ca] =
    caFile === undefined ? [CURL, ''] : [`${CURL} --cacert ${shellQuote(caFile)}`, ` --ca ${shellQuote(caFile)}`]
  const endpoints = isDefault ? '' : `${ca} --endpoints ${urls.join(',')}`
  const all = nodes.length === 1 ? 'one node is' : `${nodes.length} nodes are`
  const which = upCount === nodes.length ? all : `${upCount} of ${nodes.length} nodes are`
  return [
    '',
    `Quorate is ready: ${which} up, ${leader} is the leader. Data is in ${dataDir}; press Ctrl-C to stop.`,
    ...changes,
    '',
    ...nodes.map(({ name }, at) => `  ${name}  ${urls[at]}`),
    '',
    'Try:',
    `  ${curl} -X PUT --data-binary hello ${urls[0]}/v1/kv/greeting`,
    `  ${curl} ${urls.at(-1)}/v1/kv/greeting`,
    `  ${command} status${endpoints}`,
    '',
    '',
  ].join('\n')
}

/**
 * Resolves with the leader's name as reported by this node, or with undefined if the node knows no leader or does not
 * respond. The request needs no token.
 */
export function fetchLeader(url: string): Promise<string | undefined> {
  return new Promise((resolve) => {
    const request = get(`${url}/livez`, { agent: false, timeout: 1_000 }, ({ headers }) => {
      request.destroy()
      const leader = headers['quorate-leader']
      resolve(typeof leader === 'string' ? leader : undefined)
    })
    request.on('timeout', () => request.destroy())
    request.on('error', () => resolve(undefined))
  })
}
