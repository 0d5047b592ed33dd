// The benchmark leaves out a nats-server that is missing, or that is too old to sync every write.
import { beforeEach, expect, test, vi } from 'vitest'
import { installPackage } from '../../../scripts/bench/load/npm-clients.ts'
import { outputIfInstalled } from '../../../scripts/bench/load/run-program.ts'
import { findNats } from '../../../scripts/bench/systems/nats.ts'

vi.mock('../../../scripts/bench/cleanup.ts')
vi.mock('../../../scripts/bench/load/npm-clients.ts')
vi.mock('../../../scripts/bench/load/run-program.ts')
vi.mock('../../../scripts/bench/measure.ts', () => ({}))

beforeEach(() => {
  vi.mocked(installPackage).mockResolvedValue({ path: 'client' })
})

test.each([
  [undefined, { absent: 'nats-server is not in PATH' }],
  ['nats-server: v2.9.10\n', { absent: expect.stringContaining('2.11 or later, but PATH has "nats-server: v2.9.10"') }],
  ['nats-server: v2.10.27\n', { absent: expect.stringContaining('2.11 or later') }],
  ['unknown option\n', { absent: expect.stringContaining('2.11 or later') }],
  ['nats-server: v2.11.0\n', { version: '2.11.0' }],
  ['nats-server: v3.0.1\n', { version: '3.0.1' }],
])('nats-server --version prints %j', async (output, expected) => {
  vi.mocked(outputIfInstalled).mockResolvedValue(output)
  expect(await findNats()).toMatchObject(expected)
})
