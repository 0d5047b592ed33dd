// How one node collects the reports of all members.
import { expect, it, onTestFinished, vi } from 'vitest'
import { collectReports, ownMetrics } from '../../src/server/member-reports.ts'
import { TRANSPORT_LIMITS } from '../../src/transport/limits.ts'

const NUMBERS = ['term', 'commitIndex', 'appliedIndex', 'revision', 'logBytes', 'dbBytes', 'pid', 'uptimeMs']
const STATUS = {
  id: '1',
  clusterId: '1',
  role: 'follower',
  version: '1',
  ...Object.fromEntries(NUMBERS.map((name) => [name, 1])),
}
const WATCHES = { used: 0, limit: 1, holders: [] }

const encode = (text) => ownMetrics({ metrics: async () => ({ text }) })
const member = (name, sections = {}) => ({
  name,
  report: () => ({ status: { ...STATUS, name }, readiness: {}, wallMs: 1_000, watches: WATCHES, roundTripsMs: {} }),
  metrics: () => encode(`metrics of ${name}`),
  ...sections,
})
const collect = (...members) =>
  collectReports({
    members: () => members.map(({ name }, id) => ({ id, name })),
    askMachine: async (id, { section }) => members[id][section](),
  })
const timeOut = () => Promise.reject(new Error('timed out'))

const diagnostics = () => ({ name: 'n4', settings: {}, faults: [] })

it('omits a member without a valid report, and keeps one that only lacks its metrics', async () => {
  const reports = await collect(
    member('n2', { metrics: timeOut }),
    member('n1'),
    member('n3', { report: timeOut }),
    member('n4', { report: diagnostics, metrics: diagnostics }),
  )
  expect(reports.map(({ status, metrics }) => [status.name, metrics])).toEqual([
    ['n1', 'metrics of n1'],
    ['n2', undefined],
  ])
})

const slowly = () => new Promise((resolve) => setTimeout(resolve, 3_000)).then(timeOut)

it('does not take the wait for a slow member for clock skew', async () => {
  vi.useFakeTimers({ toFake: ['performance', 'setTimeout'] })
  onTestFinished(() => void vi.useRealTimers())
  const reports = collect(member('n1'), member('n2', { report: slowly }))
  await vi.advanceTimersByTimeAsync(3_000)
  expect(await reports).toMatchObject([{ wallMs: 4_000 }])
})

const line = (_, at) => `quorate_http_requests_total{route="/v1/route${at % 100}",code="CODE_${at % 37}"} ${at * 7_919}`

it('fits the counters of many routes and codes into a response between peers', async () => {
  const text = Array.from({ length: 3_000 }, line).join('\n')
  expect(text.length).toBeGreaterThan(2 * TRANSPORT_LIMITS.controlBytesMax)
  expect((await encode(text)).length).toBeLessThan(TRANSPORT_LIMITS.controlBytesMax)
})
