// The output of `quorate dev`: log lines prefixed with the node's name, and a banner once a leader is elected.
import { get } from 'node:http'
import { basename, relative } from 'node:path'
import { Transform } from 'node:stream'
import { StringDecoder } from 'node:string_decoder'
import { shellQuote } from './dev-plan.ts'
import type { DevNode } from './dev-plan.ts'

/** Longer lines are split to bound memory use. */
const LINE_CHARACTERS_MAX = 65_536

/** Prefixes each line. The transform stream propagates backpressure to the node. */
export function prefixLines(prefix: string): Transform {
  const decoder = new StringDecoder('utf8')
  let rest = ''
  const line = (text: string): string => `${prefix} ${text}\n`
  return new Transform({
    transform(chunk: Buffer, _encoding, done) {
      const parts = (rest + decoder.write(chunk)).split('\n')
      rest = parts.pop() ?? ''
      if (rest.length > LINE_CHARACTERS_MAX) {
        parts.push(rest)
        rest = ''
      }
      done(null, parts.map(line).join(''))
    },
    flush(done) {
      const last = rest + decoder.end()
      done(null, last === '' ? '' : line(last))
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

export function bannerText({ nodes, upCount, leader, dataDir, command, changes: news, caFile }: Banner): string {
  const isDefault = nodes.length === 3 && nodes[0]!.httpPort === 7700 && caFile === undefined
  const urls = nodes.map(({ url }) => (caFile === undefined ? url : url.replace('http:', 'https:')))
  const [curl, ca] =
    caFile === undefined ? ['curl', ''] : [`curl --cacert ${shellQuote(caFile)}`, ` --ca ${shellQuote(caFile)}`]
  const endpoints = isDefault ? '' : `${ca} --endpoints ${urls.join(',')}`
  const all = nodes.length === 1 ? 'one node is' : `${nodes.length} nodes are`
  const which = upCount === nodes.length ? all : `${upCount} of ${nodes.length} nodes are`
  return [
    '',
    `Quorate is ready: ${which} up, ${leader} is the leader. Data is in ${dataDir}; press Ctrl-C to stop.`,
    ...news,
    '',
    ...nodes.map(({ name }, at) => `  ${name}  ${urls[at]}`),
    '',
    'Try:',
    `  ${curl} -X PUT --data-binary 'hello' ${urls[0]}/v1/kv/greeting`,
    `  ${curl} ${urls.at(-1)}/v1/kv/greeting`,
    `  ${command} status${endpoints}`,
    '',
    '',
  ].join('\n')
}

/**
 * Resolves with the leader's name as reported by this node, or undefined if it knows none or does not respond. Needs no
 * token.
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
