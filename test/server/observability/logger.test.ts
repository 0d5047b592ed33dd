// Tests that log lines are machine-readable, cannot be forged, and contain no secrets.
import { describe, expect, it } from 'vitest'
import { createLogger, type NodeLog } from '../../../src/server/observability/logger.ts'

function capture(pretty: boolean): { readonly log: NodeLog['log']; readonly lines: () => string[] } {
  let output = ''
  const destination = {
    write: (text: string) => {
      output += text
    },
  }
  const nodeLog = createLogger({ level: 'info', pretty, node: 'n1', destination })
  return { log: nodeLog.log, lines: () => output.split('\n').slice(0, -1) }
}

const FORGED = 'key\r\n{"level":"fatal","msg":"forged"}\u001b[2J\u2028'

describe('JSON', () => {
  it('includes level, time, pid and node in each line', () => {
    const { log, lines } = capture(false)
    log.info({ term: 3 }, 'became leader')
    log.debug('not at this level')
    expect(lines()).toHaveLength(1)
    expect(JSON.parse(lines()[0]!)).toEqual({
      level: 'info',
      time: expect.stringMatching(/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/) as string,
      pid: process.pid,
      node: 'n1',
      term: 3,
      msg: 'became leader',
    })
  })

  it('keeps untrusted text on one line', () => {
    const { log, lines } = capture(false)
    log.warn({ key: FORGED }, FORGED)
    expect(lines()).toHaveLength(1)
    expect(JSON.parse(lines()[0]!)).toMatchObject({ key: FORGED, msg: FORGED, level: 'warn' })
  })

  it('redacts secrets', () => {
    const { log, lines } = capture(false)
    log.error(
      { peerSecret: 'hunter2', config: { peerSecret: 'hunter2' }, req: { headers: { authorization: 'hunter2' } } },
      'x',
    )
    expect(lines()[0]).not.toContain('hunter2')
    expect(lines()[0]).toContain('[redacted]')
  })
})

describe('pretty format', () => {
  it('writes one line with time, level and fields', () => {
    const { log, lines } = capture(true)
    log.info({ term: 3 }, 'became leader')
    expect(lines()).toEqual([expect.stringMatching(/^\[\d\d:\d\d:\d\d\.\d{3}\] INFO: became leader \{"term":3\}$/)])
  })

  it('keeps untrusted text on one line and escapes terminal sequences', () => {
    const { log, lines } = capture(true)
    log.warn({ key: FORGED }, FORGED)
    expect(lines()).toHaveLength(1)
    expect(lines()[0]).not.toMatch(/[\p{Cc}\u2028]/u)
    log.error({ err: new Error('\u001b[2J\u009b2J') }, 'stopping')
    expect(lines().join('')).not.toMatch(/[\p{Cc}\u2028]/u)
  })

  it('shows the stack of an error', () => {
    const { log, lines } = capture(true)
    log.error({ err: new TypeError('broken') }, 'stopping')
    expect(lines().join('\n')).toMatch(/ERROR: stopping[\s\S]*TypeError: broken[\s\S]*at /)
  })
})
