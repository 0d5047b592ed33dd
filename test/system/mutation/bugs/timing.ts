// Switches off each of the client's timing rules, which src/client/README.md lists. A mutation takes the name of its
// rule, and runs only the tests whose titles start with that name.
import type { Bug } from '../bug.ts'

const RULES = 'test/client/timing-rules.quick.test.ts'
const EARLY = 'test/client/early-hedge.test.ts'
const ZONE = 'test/client/lost-zone.test.ts'
const UNSENT = 'test/client/unsent-writes.test.ts'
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
    ['T1a', 'round-trip time', 'it follows a peak too slowly', 'Math.max(sample,', 'Math.max(0,'],
    ['T1b', 'round-trip time', 'it is never forgotten', 'MEMORY_MS = 30_000', 'MEMORY_MS = Infinity'],
    ['T1c', 'round-trip time', "a node's timeout does not count", 'this.responded(kind, 3 * tookMs)', 'return'],
    ['T2a', 'idle timeout', 'it ignores the round-trip time', 'Math.ceil(3 * rttMs)', '0'],
    ['T2b', 'idle timeout', 'a response times out while it arrives', 'if (ageMs > SLOW_MS)', 'if (false)'],
    ['T2c', 'idle timeout', 'a call times out during a lookup', 'this.lookups.size > 0', 'false'],
    ['T3a', 'large request', 'it gets no more time', 'bytesPerMs: 300', 'bytesPerMs: Infinity'],
    ['T3b', 'large request', 'it prolongs calls to a dead cluster', 'if (upload.hasConnected)', ''],
    ['T4a', 'deadline propagation', 'a call leaves no margin', 'msMax: 250', 'msMax: 0'],
    ['T4b', 'deadline propagation', 'an object leaves no time to connect', 'msMax: 600', 'msMax: 250'],
    ['T5a', 'attempt timeout', 'a silent node gets all of the time', 'clamp(shareMs,', 'clamp(Infinity,'],
    ['T5b', 'attempt timeout', 'a slow node gets all of the time', '(limitMs - startedMs) / 2', 'Infinity'],
    ['T5c', 'attempt timeout', 'it does not grow after a round', '!hasBackedOff ? 0', 'true ? 0'],
    ['T5d', 'attempt timeout', 'it outlasts the time to open', 'openingMs > 0 ?', 'false ?'],
    ['T6a', 'backoff', 'it does not grow', 'msMin: 20, msMax: 1_000', 'msMin: 20, msMax: 20'],
    ['T6b', 'backoff', "the node's pause is ignored", 'return retryAfterMs > 0 ?', 'return false ?'],
    ['T9d', 'outlier ejection', 'an abort hides a frozen node', 'abortedMsMin: 200', 'abortedMsMin: Infinity'],
    ['T9a', 'outlier ejection', 'checks do not back off', 'msMin: 100, msMax: 5_000', 'msMin: 100, msMax: 100'],
    ['T10a', 'discovery', 'an idle client stops checking', 'everyMs: 60_000', 'everyMs: 600_000'],
    ['T10b', 'discovery', 'clients check together', 'urgentMs : DISCOVERY.spreadMs', 'urgentMs : 0'],
    ['T10c', 'discovery', 'the last endpoint is not urgent', 'return isLast ?', 'return false ?'],
    ['T14', 'home node', 'all renewals go to the leader', 'homeLeftMsMin: 3_000', 'homeLeftMsMin: Infinity'],
    ['T15a', 'reconnect jitter', 'clients return together', 'this.#prng.below(spreadMs)', '0'],
    ['T15b', 'reconnect jitter', 'it never widens', 'windowsMax: 3', 'windowsMax: 1'],
    ['T15c', 'reconnect jitter', 'each retry connects', "return state === 'degraded' &&", 'return false &&'],
    ['T16a', 'background timeout', 'objects retry often', 'this.#isBusy && this.#hasTime(object)', 'false'],
    ['T16b', 'background timeout', 'a lapsed lease hedges often', 'return this.#isBusy && ms', 'return false && ms'],
    ['T17a', 'discovery deferral', 'a starting fleet checks', '&& need.hasAllAddresses', '&& false'],
    ['T17b', 'discovery deferral', 'checks add to an overload', '&& !hasOtherAddresses', '&& false'],
    ['T18', 'late timer', 'a busy process retries', 'lateMs: 100', 'lateMs: Infinity'],
    ['T22c', 'survey', 'every election causes one', 'waitedMs >= ATTEMPT.msMin', 'waitedMs >= 0'],
    ['T22d', 'survey', 'a large fleet has one', 'return this.#windowMs <= SLOW_MS', 'return true'],
  ]),
  ...inFile(
    'connection/timing.ts',
    [
      ['T20a', 'early hedge', 'calls wait for a frozen node', 'msMin: 250', 'msMin: Infinity'],
      ['T20b', 'early hedge', 'a slow cluster gets every call twice', 'latencies: 4', 'latencies: 0'],
      ['T20c', 'early hedge', 'a large fleet has one', 'this.#isBusy || ms >', 'ms >'],
    ],
    EARLY,
  ),
  ...inFile(
    'connection/attempt.ts',
    [['T20d', 'early hedge', 'a stall ejects the leader', 'endpoints.onCheckDue?.(this.endpoint)', '']],
    EARLY,
  ),
  ...inFile(
    'connection/early-hedge.ts',
    [['T20e', 'early hedge', 'a slow listing is sent twice', 'isPrompt ? leave : check', 'leave']],
    EARLY,
  ),
  ...inFile(
    'connection/endpoints.ts',
    [
      ['T22e', 'survey', 'a silent node ranks with those that have no leader', 'isSilent ? 2', 'isSilent ? 1'],
      ['T22f', 'survey', 'a hedge does not wait for it', 'untried.every(({ isSilent }) => isSilent)', 'false'],
    ],
    ZONE,
  ),
  ...inFile(
    'connection/unsent-write.ts',
    [
      ['T23a', 'unsent write', 'it waits for a silent node', 'endpoints.suspect(endpoint)', 'void 0'],
      ['T23b', 'unsent write', 'it leaves a node that is only busy', 'endpoints.onCheckDue?.(endpoint)', 'void 0'],
    ],
    UNSENT,
  ),
  ...inFile('connection/upload.ts', [
    [
      'T3c',
      'large request',
      'its probe is ignored',
      'this.isNodeAlive = response',
      'this.isNodeAlive = false && response',
    ],
  ]),
  ...inFile('connection/attempt.ts', [
    ['T3d', 'large request', 'a reset connection counts', ' || this.ageMs <= SLOW_MS', ''],
  ]),
  ...inFile('connection/supervisor.ts', [
    ['T6d', 'backoff', 'that of an object is never reset', 'stableMs: 1_000', 'stableMs: Infinity'],
    ['T6e', 'backoff', 'a flapping stream has none', 'stableMs: 1_000', 'stableMs: 0'],
  ]),
  ...inFile('connection/streams.ts', [
    ['T7', 'heartbeat timeout', 'a dead stream is kept', 'silenceMsMax: 12_000', 'silenceMsMax: 120_000'],
  ]),
  ...inFile('connection/endpoints.ts', [
    ['T8', 'leader first', 'calls take an extra hop', "if (route === 'leader' &&", 'if (false &&'],
    ['T9b', 'outlier ejection', 'calls serve as probes', 'endpoint.isEjected = true', ''],
    ['T9c', 'outlier ejection', 'calls never return', 'this.onCheckDue?.(preferred)', 'void 0'],
    [
      'T21a',
      'leader preference',
      'calls keep waiting at the node',
      'mayLackLeader = !hasLeader',
      'mayLackLeader = false',
    ],
    ['T21b', 'leader preference', 'a silent node is preferred', 'isEjected ? 3', 'isEjected ? 1'],
    ['T21c', 'leader preference', 'every call starts a check', '>= LEADER_CHECK_MS', '>= 0'],
    ['T22a', 'survey', 'a call tries the nodes one by one', 'untried.length <= 2', 'true'],
    ['T22b', 'survey', 'a small cluster has one', 'untried.length <= 2', 'false'],
  ]),
  ...inFile(
    'connection/undici-transport.ts',
    [
      ['T11', 'connect timeout', 'it does not grow', 'connectMsMax: 16_000', 'connectMsMax: 2_000'],
      ['T12a', 'connection replacement', 'a retry uses a dropped one', '        this.replaceConnections()\n', ''],
    ],
    SOCKETS,
  ),
  ...inFile(
    'connection/host-addresses.ts',
    [['T12b', 'connection replacement', 'a silent address stays first', 'this.#queue = rotated(this.#queue)', '']],
    SOCKETS,
  ),
  ...inFile(
    'connection/timing.ts',
    [
      ['T13a', 'serve-stale', 'a new client writes to the old cluster', 'isFirstUse ? 1_800', 'isFirstUse ? 30'],
      ['T13b', 'serve-stale', 'a failover waits for DNS', '1_800 : 250', '1_800 : 1_800'],
    ],
    'test/client/dns-changes.test.ts',
  ),
  {
    id: 'T6c',
    what: 'backoff: a retry starts too late to finish',
    patches: [{ file: 'src/client/connection/timing.ts', find: 'LEFT_MS_MIN = 50', replace: 'LEFT_MS_MIN = 0' }],
    suites: ['test/client/call.test.ts'],
    narrowedTo: 'a rejected write does not become unknown',
    beyondSimulation: 'an unknown outcome is never wrong',
  },
  {
    id: 'T19',
    what: 'background requests inherit the async context of an old call',
    patches: [{ file: 'src/client/connection/detached.ts', find: 'AT_LOAD.runInAsyncScope(work)', replace: 'work()' }],
    suites: ['test/client/async-context.isolated.test.ts'],
    narrowedTo: 'background requests',
    beyondSimulation: 'it has no async contexts',
  },
]
