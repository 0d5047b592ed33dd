// Switches off each of the client's timing rules, which src/client/README.md lists. A mutation takes the name of its
// rule, and runs only the tests whose titles start with that name.
import type { Bug } from '../bug.ts'

const RULES = 'test/client/timing-rules.quick.test.ts'
const SOCKETS = 'test/client/host-addresses.test.ts'

type Row = readonly [id: string, rule: string, harm: string, find: string, replace: string]

const inFile = (file: string, rows: readonly Row[], suite = RULES): Bug[] =>
  rows.map(([id, rule, harm, find, replace]) => ({
    id,
    what: `${rule}: ${harm}`,
    patches: [{ file: `src/client/${file}`, find, replace }],
    suites: [suite],
    narrowedTo: `${rule}:`,
    beyondSimulation: 'it checks the results of calls, not how long they take',
  }))

export const TIMING_BUGS: readonly Bug[] = [
  ...inFile('connection/timing.ts', [
    ['T1', 'default timeout', 'it ignores the latency', 'Math.ceil(3 * latencyMs)', '0'],
    ['T2', 'progress', 'a response times out while it arrives', 'if (ageMs > SLOW_MS)', 'if (false)'],
    ['T3a', 'first lookup', 'a call times out during it', 'this.#lookups++', ''],
    ['T4a', 'large request', 'it gets no more time', 'bytesPerMs: 300', 'bytesPerMs: Infinity'],
    [
      'T4b',
      'large request',
      'it prolongs calls to a dead cluster',
      'includesUnconnected || upload.hasConnected',
      'true',
    ],
    ['T5a', 'node timeout', 'a call leaves no margin', 'callMsMax: 250', 'callMsMax: 0'],
    ['T5b', 'node timeout', 'an object leaves no time to connect', 'objectMsMax: 600', 'objectMsMax: 250'],
    ['T6a', 'latency', 'a peak is forgotten', 'Math.min(this.#recentMs(latency), 4 * tookMs)', '0'],
    ['T6b', 'latency', 'it is never forgotten', 'MEMORY_MS = 30_000', 'MEMORY_MS = Infinity'],
    ['T6c', 'latency', 'reads hide slow writes', "kind === 'read' ? this.#readLatency", 'false ? this.#readLatency'],
    ['T6d', 'latency', "a node's timeout does not count", 'this.responded(kind, 3 * tookMs)', 'return'],
    ['T7a', 'hedging', 'a silent node gets the whole timeout', 'deadline.limitMs - startedMs) / 3', 'Infinity)'],
    ['T7b', 'hedging', 'a slow node gets the whole timeout', '(deadline.limitMs - startedMs) / 2', 'Infinity'],
    ['T8', 'large request probe', 'its result is ignored', 'return isUploading ?', 'return false ?'],
    ['T9a', 'backoff', 'it does not grow', 'msMin: 20, msMax: 1_000', 'msMin: 20, msMax: 20'],
    ['T9b', 'backoff', "the node's pause is ignored", 'return retryAfterMs > 0 ?', 'return false ?'],
    ['T10', 'last attempt', 'it starts too late to finish', 'LEFT_MS_MIN = 50', 'LEFT_MS_MIN = 0'],
    ['T11a', 'short attempt', 'a silent node gets the whole timeout', 'msMin, timeoutMs / 3)', 'msMin, timeoutMs)'],
    ['T11b', 'short attempt', 'it ignores the latency', 'Math.max(this.#usualMs(kind), busyMs)', 'busyMs'],
    ['T12a', 'long attempt', 'a slow cluster never gets one', 'isAlone || history.hasBackedOff', 'isAlone'],
    ['T12b', 'long attempt', 'the only node is interrupted', 'isAlone || history', 'history'],
    ['T12c', 'long attempt', 'it outlasts the time to open', 'openingMs > 0 ?', 'false ?'],
    ['T16', 'home', 'an urgent renewal uses a follower', 'homeLeftMsMin: 3_000', 'homeLeftMsMin: 0'],
    ['T17', 'ejection', 'a failed member is not avoided', 'msMin: 100,\n  msMax: 5_000', 'msMin: 100,\n  msMax: 100'],
    ['T18a', 'congestion', 'streams do not wait longer', 'isPersistent ? this.#congestionMs : 0', '0'],
    ['T18b', 'congestion', "an object's calls hedge often", 'return isCongested &&', 'return false &&'],
    ['T19a', 'reconnect window', 'streams return together', 'this.#prng.below(spreadMs)', '0'],
    ['T19b', 'reconnect window', 'it never widens', 'streamWindowsMax: 3', 'streamWindowsMax: 1'],
    ['T19c', 'reconnect window', 'attempts are shorter', 'Math.max(this.#windowMsOf(history),', 'Math.max(0,'],
    ['T19d', 'reconnect window', 'each retry connects', "return state === 'degraded' &&", 'return false &&'],
    ['T20', 'renewal spread', 'renewals retry together', 'renewalPauseMsMax: 3_000', 'renewalPauseMsMax: 0'],
    ['T21', 'lapsed lease', 'its renewal hedges often', 'if (!this.#isBusy) return undefined', 'return undefined'],
    ['T22a', 'busy process', 'a call is sent again', 'Math.min(graceMs(lateMs), deadline.leftMs / 3)', '0'],
    ['T22b', 'busy process', 'a stream is cancelled', '? 0 : graceMs(lateMs)', '? 0 : 0'],
    ['T23', 'discovery interval', 'an idle client stops checking', 'everyMs: 60_000', 'everyMs: 600_000'],
    ['T24a', 'discovery spread', 'clients check together', 'shortSpreadMs : DISCOVERY.spreadMs', 'shortSpreadMs : 0'],
    ['T24b', 'discovery spread', 'the last endpoint is not urgent', 'return isLast ?', 'return false ?'],
    ['T24c', 'discovery spread', 'a starting fleet checks', '&& need.hasAllAddresses', '&& false'],
    ['T25', 'discovery pause', 'checks add to an overload', '&& !hasOtherAddresses', '&& false'],
    ['T26', 'discovery timeout', 'checks hedge early', 'membersMs: 9_000', 'membersMs: 2_000'],
  ]),
  ...inFile('connection/call.ts', [['T3b', 'first lookup', 'copies wait for it', '|| silent.isWaitingForDns', '']]),
  ...inFile('connection/streams.ts', [
    ['T13', 'stream silence', 'a dead stream is kept', 'silenceMsMax: 12_000', 'silenceMsMax: 120_000'],
  ]),
  ...inFile('connection/supervisor.ts', [
    ['T14a', 'stable object', 'the backoff is never reset', 'stableMs: 1_000', 'stableMs: Infinity'],
    ['T14b', 'stable object', 'a flapping stream never backs off', 'stableMs: 1_000', 'stableMs: 0'],
  ]),
  ...inFile('connection/endpoints.ts', [
    ['T15', 'leader first', 'calls take an extra hop', "if (route === 'leader' &&", 'if (false &&'],
    ['T31a', 'health check', 'calls serve as probes', 'endpoint.isSuspect = isCostly', ''],
    ['T31b', 'health check', 'calls never return', 'this.onCheckDue?.(preferred)', ''],
  ]),
  ...inFile(
    'connection/undici-transport.ts',
    [
      ['T27', 'connect timeout', 'it does not grow', 'connectMsMax: 16_000', 'connectMsMax: 2_000'],
      ['T28', 'dropped connections', 'a retry uses another one', '        this.replaceConnections()\n', ''],
    ],
    SOCKETS,
  ),
  ...inFile(
    'connection/host-addresses.ts',
    [['T29', 'next address', 'a silent one stays first', 'this.#queue = rotated(this.#queue)', '']],
    SOCKETS,
  ),
  ...inFile(
    'connection/timing.ts',
    [
      ['T30a', 'stale addresses', 'a new client writes to the old cluster', 'isFirstUse ? 1_800', 'isFirstUse ? 30'],
      ['T30b', 'stale addresses', 'a failover waits for DNS', '1_800 : 250', '1_800 : 1_800'],
    ],
    'test/client/dns-changes.test.ts',
  ),
  {
    id: 'T32',
    what: 'background requests inherit the async context of an old call',
    patches: [{ file: 'src/client/connection/detached.ts', find: 'AT_LOAD.runInAsyncScope(work)', replace: 'work()' }],
    suites: ['test/client/async-context.isolated.test.ts'],
    narrowedTo: 'background requests',
    beyondSimulation: 'it has no async contexts',
  },
]
