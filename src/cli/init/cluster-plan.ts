// The description of a cluster that `quorate init` keeps between runs, and how its arguments change it.
import { isIPv6 } from 'node:net'
import { parseBucketUrl } from '../../backup/s3/s3-address.ts'
import { DAY_MS } from '../../lib/duration.ts'
import { messageOf } from '../../lib/errors.ts'
import { isLoopback } from '../../lib/loopback.ts'
import { isMemberName, MEMBER_NAME_FORM } from '../../lib/identifiers.ts'
import { withoutSecrets } from '../../lib/secrets.ts'
import { isBucket } from '../../lib/url.ts'
import { MEMBERS_MAX } from '../../node/members/admission.ts'
import {
  formatAddress,
  parseAddress,
  parseBaseUrl,
  parseInitialCluster,
  type Address,
} from '../../server/config/addresses.ts'
import { usageError } from '../shared/output.ts'

export const PLAN_FILE = 'cluster.json'

export interface PlannedMachine extends Address {
  readonly name: string
  readonly zone?: string | undefined
  /** The peer addresses through which it joins. Undefined for an initial member. */
  readonly join?: string
}

export interface BackupFlags {
  readonly backupTo?: string | undefined
  readonly backupRegion?: string | undefined
  readonly backupEndpoint?: string | undefined
}

interface CertificateFlags {
  /** The further host names and addresses in every certificate. */
  readonly names?: readonly string[] | undefined
  /** In milliseconds. */
  readonly lifetime?: number | undefined
}

export interface ClusterPlan extends BackupFlags, CertificateFlags {
  /** It never changes, because the cluster id is derived from it. */
  readonly initialCluster: string
  readonly machines: readonly PlannedMachine[]
  /** The latest --remove, which may be repeated. */
  readonly removed?: string | undefined
}

export interface InitOptions extends BackupFlags, CertificateFlags {
  readonly zones?: readonly string[]
  readonly join?: true
  readonly remove?: string
  readonly json?: true
}

export const urlOf = (machine: Address): string => `https://${formatAddress(machine)}`
export const peerOf = ({ host, port }: Address): string => formatAddress({ host, port: port + 1 })

export function nextPlan(old: ClusterPlan | undefined, words: readonly string[], options: InitOptions): ClusterPlan {
  const { zones, remove } = options
  if (zones !== undefined && zones.length !== words.length)
    throw usageError(`--zones needs one zone for each machine in the command: ${words.length}, not ${zones.length}`)
  if (options.join && words.length === 0) throw usageError('--join needs a machine, such as n4=10.0.0.4')
  if (remove !== undefined && remove !== old?.removed && !old?.machines.some(({ name }) => name === remove))
    throw usageError(`--remove: there is no machine named ${remove}`)
  const known = old?.machines.filter(({ name }) => name !== remove) ?? []
  const given = words.map((word, at) => parseMachine(word, zones?.[at]))
  // Repeating the first command, in any order, changes nothing.
  const added = given.filter((machine) => options.join || !known.some((other) => isRepeated(machine, other)))
  const kept = known.filter(({ name }) => !added.some((machine) => machine.name === name))
  const changed = known.find((machine) => !kept.includes(machine))
  if (changed !== undefined && !options.join)
    throw usageError(
      `${changed.name} already has another address or zone. To replace it in a running cluster, add --join. If the cluster has never started, begin again in a new directory`,
    )
  if (old !== undefined && kept.length === 0) throw usageError('at least one of the existing machines must remain')
  const joining = (machine: PlannedMachine): PlannedMachine => ({ ...machine, join: kept.map(peerOf).join(',') })
  checkBackups(options)
  const { backupTo, backupRegion, backupEndpoint } = options.backupTo === undefined ? (old ?? options) : options
  const names = options.names?.map(parseName) ?? old?.names
  const plan = {
    initialCluster: old?.initialCluster ?? added.map((machine) => `${machine.name}=${peerOf(machine)}`).join(','),
    removed: remove ?? old?.removed,
    backupTo,
    backupRegion,
    backupEndpoint,
    names: names?.length === 0 ? undefined : names,
    lifetime: options.lifetime ?? old?.lifetime,
    machines: old === undefined ? added : [...kept, ...added.map(joining)],
  }
  checkPlan(plan)
  return plan
}

export function checkPlan(plan: ClusterPlan): void {
  checkMachines(plan.machines)
  parseInitialCluster(plan.initialCluster)
  checkBackups(plan)
  plan.names?.forEach(parseName)
  if (!(lifetimeOf(plan) >= DAY_MS && lifetimeOf(plan) <= 5 * 365 * DAY_MS))
    throw usageError('--lifetime must be from 1d to 1825d')
}

export const lifetimeOf = ({ lifetime = 365 * DAY_MS }: ClusterPlan): number => lifetime

const isRepeated = (given: PlannedMachine, known: PlannedMachine): boolean =>
  given.name === known.name && urlOf(given) === urlOf(known) && (given.zone ?? known.zone) === known.zone

function parseMachine(word: string, zone: string | undefined): PlannedMachine {
  const [, name, address] = /^([^=]*)=(.*)$/s.exec(word) ?? []
  if (name === undefined || address === undefined || /^HOST(?::|$)/.test(address))
    throw usageError(`"${withoutSecrets(word)}" must be a name and an address, such as n1=10.0.0.1`)
  return { name, ...parseHost(/:[^\]]*$/.test(address) ? address : `${address}:7700`, `the address of ${name}`), zone }
}

function parseName(text: string): string {
  const subject = `--names takes host names and IP addresses without a port; "${withoutSecrets(text)}"`
  return parseHost(isIPv6(text) ? `[${text}]:7700` : `${text}:7700`, subject).host
}

function parseHost(text: string, subject: string): Address {
  try {
    const given = parseAddress(text, { allowsPortZero: false })
    // The certificate needs the host as clients spell it, after they have parsed the URL.
    const { hostname } = new URL(parseBaseUrl(urlOf(given)))
    return { host: hostname.replaceAll(/^\[|[\].]$/g, ''), port: given.port }
  } catch (error) {
    throw usageError(`${subject} ${messageOf(error)}`)
  }
}

function checkMachines(machines: readonly PlannedMachine[]): void {
  const [first] = machines
  if (first === undefined) throw usageError('a new cluster needs machines, such as n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3')
  if (machines.length > MEMBERS_MAX)
    throw usageError(`a cluster has at most ${MEMBERS_MAX} members, not ${machines.length}`)
  for (const [at, { name, host, port, zone }] of machines.entries()) {
    if (!isMemberName(name) || /^[.-]/.test(name))
      throw usageError(`the name "${name}" must have ${MEMBER_NAME_FORM}, and not begin with a dot or a hyphen`)
    // The service has no permission to listen on a privileged port.
    if (!(port >= 1_024 && port < 65_535)) throw usageError(`the port of ${name} must be from 1024 to 65534`)
    // Names are also directories, and some file systems ignore case.
    const twin = machines
      .slice(0, at)
      .find((other) => other.name.toLowerCase() === name.toLowerCase() || other.host === host)
    if (twin !== undefined) throw usageError(`${twin.name} and ${name} need different names and different hosts`)
    if (isLoopback(host) !== isLoopback(first.host))
      throw usageError(`${first.name} and ${name} cannot reach each other, because only one has a loopback address`)
    if ((zone === undefined) !== (first.zone === undefined))
      throw usageError(`only one of ${first.name} and ${name} has a zone; use --zones for all machines or for none`)
  }
}

/** Rejects the destinations that a node under the systemd unit cannot use. */
function checkBackups({ backupTo, backupRegion, backupEndpoint }: BackupFlags): void {
  if (backupTo !== undefined && isBucket(backupTo)) {
    parseBucketUrl(backupTo)
    if (backupRegion === '') throw usageError('--backup-region must not be empty')
    if (backupEndpoint !== undefined && !/^https?:\/\/[^\s/]\S*$/.test(backupEndpoint))
      throw usageError('--backup-endpoint must be a URL such as https://s3.example.com')
  } else if ((backupRegion ?? backupEndpoint) !== undefined) {
    throw usageError('--backup-region and --backup-endpoint need --backup-to s3://BUCKET/PREFIX')
  } else if (backupTo !== undefined && !/^(?:\/(?!\.\.?(?:\/|$))[^/\p{Cc}]+)+\/?$/u.test(backupTo)) {
    throw usageError('--backup-to must be s3://BUCKET/PREFIX, or an absolute path such as /mnt/nas/quorate')
  } else if (/^\/(?:home|root|tmp|var\/tmp|run\/user)\//.test(`${backupTo}/`)) {
    throw usageError(`--backup-to cannot be ${backupTo}: the service cannot see home and temporary directories`)
  }
}
