// The fleet's report shows stale mirrors, connections are counted by process, and a failed generator is reported.
import { once } from 'node:events'
import { createServer, type AddressInfo } from 'node:net'
import { execPath } from 'node:process'
import { expect, onTestFinished, test } from 'vitest'
import { GeneratorProcess } from '../../../scripts/bench/load/generator-process.ts'
import { connectedPorts } from '../../../scripts/bench/measure.ts'
import { trialTable } from '../../../scripts/bench/parts/fleet/report.ts'
import { skipUnlessLinux } from '../../support/systems.ts'

function generator(script: string): GeneratorProcess<{ run(): unknown }> {
  const process = new GeneratorProcess<{ run(): unknown }>(execPath, ['-e', script])
  onTestFinished(() => process.stop())
  return process
}

test('mirrors that never had the change are counted instead of timed', () => {
  const outcome = {
    kind: 'observed',
    expired: 0,
    faultMs: 600,
    mirrorsMaxMs: 2_000,
    cpu: { servers: 3e6, clients: 4e6 },
  }
  const cells = (unhealthy) =>
    trialTable([{ store: 'etcd', clients: 2_000, fault: 'Kill', outcome: { ...outcome, unhealthy } }]).rows[0]
  expect(cells(0)).toEqual(['etcd', '2,000', 'Kill', 'held', '0.6', '0', '2.0', '3.0', '4.0', ''])
  expect(cells(30).slice(3, 7)).toEqual(['failed', '0.6', '0', '30 clients did not recover'])
  expect(cells(1)[6]).toBe('1 client did not recover')
})

test('handshakes are divided by the number of clients, and every row has all columns', () => {
  const cpu = { servers: 0, clients: 0 }
  const observed = { kind: 'observed', expired: 0, unhealthy: 0, faultMs: 0, mirrorsMaxMs: 0, cpu, handshakes: 11_000 }
  const { head, rows } = trialTable(
    [observed, { kind: 'out of time' }].map((outcome) => ({ store: '', clients: 2_000, fault: '', outcome })),
  )
  expect(rows.map((row) => row[head.indexOf('Handshakes per client')])).toEqual(['5.5', ''])
})

// The benchmark reads /proc.
test("only a process's own connections are counted", async (context) => {
  skipUnlessLinux(context)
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
