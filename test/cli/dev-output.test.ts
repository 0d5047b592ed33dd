// Tests the output of `quorate dev`.
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { describe, expect, it } from 'vitest'
import { fetchLeader, bannerText, commandName, prefixLines } from '../../src/cli/dev/dev-output.ts'
import { planNodes } from '../../src/cli/dev/dev-plan.ts'

async function prefixed(...chunks: readonly (string | Buffer)[]): Promise<string> {
  const stream = prefixLines('n1|')
  const output = text(stream)
  for (const chunk of chunks) stream.write(chunk)
  stream.end()
  return output
}

describe('log lines of a node', () => {
  it('are prefixed with its name regardless of chunk boundaries', async () => {
    expect(await prefixed('one\ntw', 'o\n', '\nthree')).toBe('n1| one\nn1| two\nn1| \nn1| three\n')
  })

  it('preserve characters that span two chunks', async () => {
    const bytes = Buffer.from('grün\n')
    expect(await prefixed(bytes.subarray(0, 3), bytes.subarray(3))).toBe('n1| grün\n')
  })

  it('are split if they are too long', async () => {
    const output = await prefixed('x'.repeat(70_000), 'y\n')
    expect(output).toBe(`n1| ${'x'.repeat(70_000)}\nn1| y\n`)
    // The second part has the same limit as the first, and the following line is intact.
    const twice = await prefixed('x'.repeat(70_000), 'x'.repeat(60_000), 'y\n', 'z\n')
    expect(twice).toBe(`n1| ${'x'.repeat(70_000)}\nn1| ${'x'.repeat(60_000)}y\nn1| z\n`)
  })
})

const banner = (nodes, basePort = 7700, upCount = nodes, news = []) =>
  bannerText({
    nodes: planNodes({ nodes, basePort, dataDir: './data', logLevel: 'info' }),
    upCount,
    leader: 'n2',
    dataDir: './data',
    command: 'quorate',
    changes: news,
  })

describe('the banner', () => {
  it('shows how to use HTTPS', () => {
    const nodes = planNodes({ nodes: 1, basePort: 7700, dataDir: './data', logLevel: 'info' })
    const facts = { upCount: 1, leader: 'n1', dataDir: './data', command: 'quorate', changes: [] }
    expect(bannerText({ nodes, ...facts, caFile: 'data/tls/ca.pem' })).toContain(`
  n1  https://127.0.0.1:7700

Try:
  curl --cacert data/tls/ca.pem -X PUT --data-binary hello https://127.0.0.1:7700/v1/kv/greeting
  curl --cacert data/tls/ca.pem https://127.0.0.1:7700/v1/kv/greeting
  quorate status --ca data/tls/ca.pem --endpoints https://127.0.0.1:7700
`)
  })

  it('shows the leader, the addresses and example commands', () => {
    expect(banner(3)).toBe(`
Quorate is ready: 3 nodes are up, n2 is the leader. Data is in ./data; press Ctrl-C to stop.

  n1  http://127.0.0.1:7700
  n2  http://127.0.0.1:7710
  n3  http://127.0.0.1:7720

Try:
  curl -X PUT --data-binary hello http://127.0.0.1:7700/v1/kv/greeting
  curl http://127.0.0.1:7720/v1/kv/greeting
  quorate status

`)
  })

  it('reports missing nodes', () => {
    expect(banner(3, 7700, 2)).toContain('Quorate is ready: 2 of 3 nodes are up, n2 is the leader.')
  })

  it('reports nodes that joined or left', () => {
    expect(banner(3, 7700, 3, ['n4 left the cluster.'])).toContain('to stop.\nn4 left the cluster.\n\n')
  })

  it('includes the endpoints if they are not the defaults', () => {
    expect(banner(2, 8800)).toContain('quorate status --endpoints http://127.0.0.1:8800,http://127.0.0.1:8810\n')
  })
})

it('shows the command that invokes this program', () => {
  expect(commandName('/usr/local/bin/quorate', '/home/me')).toBe('quorate')
  expect(commandName('/src/q/dist/cli/quorate.cjs', '/src/q')).toBe('node dist/cli/quorate.cjs')
})

describe('fetching the leader', () => {
  it.each([
    [{ 'Quorate-Leader': 'n3' }, 'n3'],
    [{}, undefined],
  ])('a response with the headers %o yields %s', async (headers, expected) => {
    const server = createServer((_request, response) => response.writeHead(200, headers).end('ok'))
    await new Promise<void>((resolve) => {
      server.listen({ host: '127.0.0.1', port: 0 }, resolve)
    })
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    expect(await fetchLeader(url)).toBe(expected)
    await new Promise((resolve) => {
      server.close(resolve)
    })
    expect(await fetchLeader(url)).toBeUndefined()
  })
})
