// Parses and validates the responses of the status and administration routes.
import { isObject, type JsonObject } from '../../lib/objects.ts'
import type { MembersAnswer } from '../../api/json/members.ts'
import type { ClusterStatus, MemberStatus, NodeRole, NodeStatus } from '../../api/json/status.ts'
import { ResponseError, problem, successfulJson, unexpected } from './responses.ts'
import { isCount } from '../entries/json.ts'
import type { TransportResponse } from './transport.ts'

export interface VersionInfo {
  /** The Quorate release, such as 0.1.0. */
  readonly version: string
  /** The Node.js version, such as v20.20.2. */
  readonly node: string
  /** The HTTP API version. */
  readonly api: number
}

export function parseStatus(response: TransportResponse): NodeStatus {
  const read = new FieldReader(response, successfulJson(response))
  const leader = read.object('leader', true)
  return {
    name: read.text('name'),
    id: read.text('id'),
    clusterId: read.text('clusterId'),
    role: read.role('role')!,
    term: read.count('term'),
    leader: leader && { name: leader.text('name'), url: leader.text('url') },
    commitIndex: read.count('commitIndex'),
    appliedIndex: read.count('appliedIndex'),
    revision: read.count('revision'),
    logBytes: read.count('logBytes'),
    dbBytes: read.count('dbBytes'),
    pid: read.count('pid'),
    version: read.text('version'),
    uptimeMs: read.count('uptimeMs'),
    ...read.change,
  }
}

export function parseCluster(response: TransportResponse): ClusterStatus {
  const read = new FieldReader(response, successfulJson(response))
  const clusterVersion = read.optionalCount('clusterVersion')
  const members = read.list('members').map(parseMember)
  return {
    clusterId: read.text('clusterId'),
    clusterVersion: clusterVersion ?? 1,
    term: read.count('term'),
    tolerance: read.optionalCount('tolerance'),
    comparedIndex: read.optionalCount('comparedIndex'),
    difference: read.optionalText('difference'),
    ...read.change,
    ...(read.optionalFlag('bootstrapping') === true ? { bootstrapping: true } : {}),
    members: clusterVersion === null ? members.map(withSupport) : members,
  }
}

/**
 * A 0.1.0 leader does not report which cluster versions its members support. Release 0.1.0 supports version 1, and
 * every later release supports at least 3.
 */
const withSupport = (member: MemberStatus): MemberStatus =>
  member.version === null ? member : { ...member, supports: member.version === '0.1.0' ? 1 : 3 }

function parseMember(read: FieldReader): MemberStatus {
  const kind = read.text('kind')
  if (kind !== 'voter' && kind !== 'learner') throw read.wrong('kind')
  const snapshotBytes = read.optionalCount('snapshotBytes')
  return {
    name: read.text('name'),
    id: read.text('id'),
    url: read.optionalText('url'),
    peer: read.text('peer'),
    kind,
    role: read.role('role', true),
    matchIndex: read.optionalCount('matchIndex'),
    lagEntries: read.optionalCount('lagEntries'),
    ...(snapshotBytes !== null && { snapshotBytes }),
    reachable: read.optionalFlag('reachable'),
    version: read.optionalText('version'),
    supports: read.optionalCount('supports'),
    waitsFor: read.optionalText('waitsFor'),
    standby: read.optionalFlag('standby'),
  }
}

export function parseVersion(response: TransportResponse): VersionInfo {
  const read = new FieldReader(response, successfulJson(response))
  return { version: read.text('version'), node: read.text('node'), api: read.count('api') }
}

export function parseClusterVersion(response: TransportResponse): number {
  rejectOldRelease(response, 'finish an upgrade')
  return new FieldReader(response, successfulJson(response)).count('clusterVersion')
}

export function parseMembers(response: TransportResponse): MembersAnswer {
  rejectOldRelease(response, 'change members')
  const read = new FieldReader(response, successfulJson(response))
  return { voters: read.count('voters'), tolerance: read.count('tolerance') }
}

/** Release 0.1.0 lacks these routes and responds with 404. */
function rejectOldRelease(response: TransportResponse, what: string): void {
  if (response.status !== 404) return
  const failure = problem(response)
  const message = `the responding node runs release 0.1.0, which cannot ${what}; upgrade all members first`
  if (failure.code === 'NOT_FOUND')
    throw new ResponseError({ ...failure, kind: 'CONFLICT', code: 'CONFLICT', status: 409, message })
}

export function parseTransfer(response: TransportResponse): void {
  // The body of a successful response is ignored.
  if (response.status < 200 || response.status >= 300) throw new ResponseError(problem(response))
  if (response.headers['quorate-node'] === undefined) throw unexpected(response, 'the header quorate-node is missing')
}

const ROLES: readonly string[] = ['leader', 'follower', 'candidate', 'pre-candidate', 'learner'] satisfies NodeRole[]

/** Reads the fields of a JSON object. Throws if a field is missing or has the wrong type. */
class FieldReader {
  readonly #response: TransportResponse
  readonly #body: JsonObject

  constructor(response: TransportResponse, body: JsonObject) {
    this.#response = response
    this.#body = body
  }

  wrong(name: string): ResponseError {
    return unexpected(this.#response, `the field "${name}" is missing or has the wrong type`)
  }

  /** Describes a pending membership change. Older releases never send it. */
  get change(): { readonly change?: string } {
    const change = this.optionalText('change')
    return change === null ? {} : { change }
  }

  text(name: string): string {
    const value = this.#body[name]
    if (typeof value !== 'string') throw this.wrong(name)
    return value
  }

  optionalText(name: string): string | null {
    return this.#isAbsent(name) ? null : this.text(name)
  }

  count(name: string): number {
    const value = this.#body[name]
    if (!isCount(value)) throw this.wrong(name)
    return value
  }

  optionalCount(name: string): number | null {
    return this.#isAbsent(name) ? null : this.count(name)
  }

  optionalFlag(name: string): boolean | null {
    if (this.#isAbsent(name)) return null
    const value = this.#body[name]
    if (typeof value !== 'boolean') throw this.wrong(name)
    return value
  }

  role(name: string, mayBeAbsent = false): NodeRole | null {
    if (mayBeAbsent && this.#isAbsent(name)) return null
    const value = this.text(name)
    if (!ROLES.includes(value)) throw this.wrong(name)
    return value as NodeRole
  }

  object(name: string, mayBeAbsent = false): FieldReader | null {
    if (mayBeAbsent && this.#isAbsent(name)) return null
    const value = this.#body[name]
    if (!isObject(value)) throw this.wrong(name)
    return new FieldReader(this.#response, value)
  }

  list(name: string): FieldReader[] {
    const value = this.#body[name]
    if (!Array.isArray(value)) throw this.wrong(name)
    return (value as readonly unknown[]).map((item) => {
      if (!isObject(item)) throw this.wrong(name)
      return new FieldReader(this.#response, item)
    })
  }

  #isAbsent(name: string): boolean {
    return this.#body[name] === null || this.#body[name] === undefined
  }
}
