// The fleet's report shows stale mirrors, connections are counted by process, and a failed generator is reported.
import { once } from 'node:events'
import { createServer, type AddressInfo } from 'node:net'
import { execPath } from 'node:process'
import { expect, onTestFinished, test } from 'vitest'
import { GeneratorProcess } from '../../../scripts/bench/load/generator-process.ts'
import { connectedPorts } from '../../../scripts/bench/measure.ts'
import { faultTable } from '../../../scripts/bench/parts/fleet/report.ts'

function generator(script: string): GeneratorProcess<{ run(): unknown }> {
  const process = new GeneratorProcess<{ run(): unknown }>(execPath, ['-e', script])
  onTestFinished(() => process.stop())
  return process
}

test('mirrors that never had the change are counted instead of timed', () => {
  const common = { clients: 2_000, fault: 'Kill', writesResumeMs: 600, hasRecovered: false }
  const { rows } = faultTable([
    { ...common, build: 'New', expired: 0, mirrorsP99Ms: 1_500, mirrorsMaxMs: 2_000, stale: 0 },
    { ...common, build: 'Old', expired: 1_200, mirrorsP99Ms: Infinity, mirrorsMaxMs: Infinity, stale: 30 },
  ])
  expect(rows).toEqual([
    ['New', '2,000', 'Kill', '0', '0.60', '1.50', '2.00'],
    ['Old', '2,000', 'Kill', '1,200', '0.60', 'not reached', '30 still stale'],
  ])
})

// The benchmark reads /proc.
test.runIf(process.platform === 'linux')("only a process's own connections are counted", async () => {
  const server = createServer((socket) => socket.on('error', () => socket.destroy())).listen(0, '127.0.0.1')
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const connecting = `net.connect(${port}, '127.0.0.1', () => console.log('null'))`
  const generators = [generator(connecting), generator(connecting)]
  await Promise.all(generators.map((each) => each.call('run', undefined, 60_000)))
  expect(connectedPorts([generators[0]!.pid])).toEqual([port])
  expect(connectedPorts(generators.map(({ pid }) => pid))).toEqual([port, port])
})

test('a generator that exits or does not respond fails the command', async () => {
  await expect(generator('throw new Error("no lease")').call('run', undefined, 60_000)).rejects.toThrow('no lease')
  await expect(generator('process.stdin.resume()').call('run', undefined, 10)).rejects.toThrow('no response within')
})
