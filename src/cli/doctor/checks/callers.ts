// Reports callers whose requests keep failing. Only failures that the cluster causes, and that continue, are a problem.
import { keyOfCaller, type FailureSeries } from '../../../api/json/callers.ts'
import { shortDuration } from '../../shared/units.ts'
import { callerText, everyMemberOf, note, problem, type DoctorCheck, type Finding } from '../check.ts'

/** An election fails fewer requests, or all of them at the same time. */
const OUTAGE = { countMin: 3, spanMsMin: 1_000 }
/** A person who mistypes a command gives up sooner. */
const REJECTIONS_MIN = 5
const GIVE_UPS_MIN = 2
const LOST_LEASES_MIN = 2
/** The number of callers that get a note of their own, for each cause. */
const NOTES_MAX = 5

export const callers: DoctorCheck = ({ answering }) => {
  const members = everyMemberOf(answering)
  const withCause = (cause: FailureSeries['cause'], countMin: number): FailureSeries[] =>
    byCaller(members.flatMap(({ failures = [] }) => failures.filter((series) => series.cause === cause)))
      .filter(({ code, count }) => count >= (code === 'LEASE_NOT_FOUND' ? LOST_LEASES_MIN : countMin))
      .slice(0, NOTES_MAX)
  return [
    ...members.flatMap(({ name, failures = [] }) => outageOf(name, failures)),
    ...withCause('short-timeout', REJECTIONS_MIN).map((series) =>
      note(
        `${series.count} requests of ${callerText(series)} exceeded a very short timeout`,
        lastOf(series),
        'raise the timeout of that client',
      ),
    ),
    ...withCause('request', REJECTIONS_MIN).map((series) =>
      note(
        `${series.count} requests of ${callerText(series)} were rejected`,
        lastOf(series),
        `${REMEDIES[series.code] ?? 'correct or stop that client'}; for all callers: quorate clients`,
      ),
    ),
    ...withCause('lock', GIVE_UPS_MIN).map((series) =>
      note(
        `${callerText(series)} gave up waiting for a lock ${series.count} times`,
        lastOf(series),
        'find the holder: quorate locks',
      ),
    ),
  ]
}

const REMEDIES: Readonly<Record<string, string>> = {
  PERMISSION_DENIED: 'if the account should have this permission, check its roles with quorate auth list',
  UNAUTHENTICATED: 'give that client a valid token, create any account that its JWT lacks, or stop it',
  SESSION_EXPIRED: 'solve any other problem first, because it may keep that client from opening a session',
  TOO_STALE: 'its node is behind; solve that, and give that client the addresses of other nodes',
  TIMEOUT: 'that client waits for a revision that does not exist; restart it if the store was restored or re-created',
  LEASE_NOT_FOUND: 'if its leases expire, look for a blocked event loop or a pause in that process, or raise their TTL',
}

/** Adds up the series of one caller at several members. The longest is first. */
function byCaller(all: readonly FailureSeries[]): FailureSeries[] {
  const merged = new Map<string, FailureSeries>()
  for (const series of all.toSorted((a, b) => b.lastAgeMs - a.lastAgeMs)) {
    const key = keyOfCaller(series)
    merged.set(key, { ...series, count: series.count + (merged.get(key)?.count ?? 0) })
  }
  return [...merged.values()].sort((a, b) => b.count - a.count)
}

const lastOf = ({ code, detail, lastAgeMs }: FailureSeries): string =>
  `the last one, ${shortDuration(lastAgeMs)} ago, ended with ${code}${detail ? `: ${JSON.stringify(detail)}` : ''}`

const totalOf = (all: readonly FailureSeries[]): number => all.reduce((sum, { count }) => sum + count, 0)

function isLasting(all: readonly FailureSeries[]): boolean {
  const spanMs = Math.max(...all.map(({ firstAgeMs }) => firstAgeMs)) - Math.min(...all.map((one) => one.lastAgeMs))
  return totalOf(all) >= OUTAGE.countMin && spanMs >= OUTAGE.spanMsMin
}

function outageOf(node: string, failures: readonly FailureSeries[]): Finding[] {
  const all = failures.filter(({ cause }) => cause === 'cluster')
  const ongoing = all.filter((series) => series.ongoing)
  // A starting node cannot know any token yet.
  const known = all.filter(({ account, tokenId, code }) => !(code === 'NOT_READY' && tokenId && !account))
  const shown = [ongoing, known].find(isLasting)?.toSorted((a, b) => a.lastAgeMs - b.lastAgeMs)
  if (shown === undefined) return []
  const codes = [...new Set(shown.map(({ code }) => code))]
  const why = `${shown.map((series) => `${series.count} from ${callerText(series)}`).join(', ')}; ${lastOf(shown[0]!)}`
  if (!isLasting(ongoing))
    return [
      note(
        `requests failed on ${node} with ${codes.join(' and ')}`,
        why,
        `none is failing now; the log of ${node} has the cause`,
      ),
    ]
  const link = codes.includes('TIMEOUT') ? `, and its link to the leader: a wrong MTU drops only large requests` : ''
  const others = codes.includes('NO_LEADER') ? '. If other nodes have a leader, give these callers their addresses' : ''
  const remedy = `solve any other problem first; then check the log of ${node}${link}${others}`
  return [problem(`requests keep failing on ${node} with ${codes.join(' and ')}`, why, remedy)]
}
