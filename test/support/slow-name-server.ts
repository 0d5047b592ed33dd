// A name server with slow responses, for programs that run in new user, network and mount namespaces.
import { execFileSync } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert } from '../../src/lib/assert.ts'

const TYPE_A = 1

/**
 * Makes the server the only one of this namespace. It resolves the first of `names` to 127.0.0.11, the second to
 * 127.0.0.12, and so on, and ignores other names. Returns a function that counts the lookups of a name.
 */
export function startNameServer(
  directory: string,
  names: readonly string[],
  delayMs: number,
): (name: string) => number {
  assert(execFileSync('ip', ['-o', 'link', 'show', 'up']).length === 0, 'this is not a new network namespace')
  execFileSync('ip', ['link', 'set', 'lo', 'up'])
  writeFileSync(join(directory, 'resolv.conf'), 'nameserver 127.0.0.53\noptions timeout:30 attempts:5\n')
  execFileSync('mount', ['--bind', join(directory, 'resolv.conf'), '/etc/resolv.conf'])

  /** A lookup uses one query id for the address, however often the query is resent. */
  const lookups = new Map<string, Set<string>>()
  const server = createSocket('udp4').bind(53, '127.0.0.53')
  server.on('message', (query, from) => {
    const name = query.toString('latin1', 13, 13 + query[12])
    const questionEnd = query.indexOf(0, 12) + 5
    const isA = query.readUInt16BE(questionEnd - 4) === TYPE_A
    if (isA) lookups.set(name, (lookups.get(name) ?? new Set<string>()).add(query.toString('hex', 0, 2)))
    if (!names.includes(name)) return
    const header = Buffer.of(query[0], query[1], 0x81, 0x80, 0, 1, 0, Number(isA), 0, 0, 0, 0)
    const record = isA ? [0xc0, 12, 0, TYPE_A, 0, 1, 0, 0, 0, 0, 0, 4, 127, 0, 0, 11 + names.indexOf(name)] : []
    const response = Buffer.concat([header, query.subarray(12, questionEnd), Buffer.from(record)])
    setTimeout(() => server.send(response, from.port, from.address), delayMs)
  })
  return (name) => lookups.get(name)?.size ?? 0
}
