// `quorate init`: reads the directory of a cluster, and writes its secrets, certificates and machine directories.
//
// The plan is written after the secrets and before anything that can reach a machine. Without a plan, no secret is in
// use, so an interrupted run can create the missing ones. With a plan, a missing secret is an error.
import { createPrivateKey, randomBytes, X509Certificate } from 'node:crypto'
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { ArchiveError } from '../../backup/format/errors.ts'
import { DAY_MS } from '../../lib/duration.ts'
import { messageOf } from '../../lib/errors.ts'
import { withoutUndefined } from '../../lib/objects.ts'
import { shellQuote } from '../../platform/shell.ts'
import { CertificateAuthority } from '../../server/tls/issue.ts'
import { makeDurableDirectories } from '../../storage/make-directories.ts'
import { validityProblem } from '../../tls/validity.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import { replaceFile } from '../shared/files.ts'
import { recordChange } from '../shared/outcome.ts'
import { asOutputFailure, CommandFailure, EXIT, reportError, usageError, warn, writeJson } from '../shared/output.ts'
import {
  checkPlan,
  lifetimeOf,
  nextPlan,
  PLAN_FILE,
  urlOf,
  type ClusterPlan,
  type InitOptions,
} from './cluster-plan.ts'
import { checkSettings, machineFiles } from './machine-files.ts'

const CA_NAME = 'Quorate CA'
const NODE_SECRETS = ['peer-secret', 'admin.token', 'backup.key']
const SECRETS = [...NODE_SECRETS, 'ca.key']
const OWN_FILES = new Set([...SECRETS, 'ca.pem', PLAN_FILE, '.gitignore', 'quorate.env'])

export async function init(
  io: DataIo,
  directory: string,
  words: readonly string[],
  options: InitOptions,
): Promise<void> {
  try {
    const old = readPlan(directory)
    if (old === undefined && (options.join || words.length === 0))
      throw usageError(
        `${directory} has no ${PLAN_FILE}. Name the directory of the first run or, for a new cluster, its machines without --join: n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3`,
      )
    const plan = nextPlan(old, words, options)
    await checkSettings(plan, directory)
    const { authority, isExtended } = await prepareAuthority(directory, lifetimeOf(plan))
    for (const [path, text] of await filesOf(directory, plan, authority)) {
      await makeDurableDirectories(dirname(path), 0o700)
      if (text !== readIfPresent(path)) await replaceFile(path, { keepsPermissions: true }, (append) => append(text))
    }
    // A machine that joins may have replaced an initial member.
    for (const machine of plan.machines)
      if (machine.join !== undefined) rmSync(join(directory, machine.name, 'admin.token'), { force: true })
    recordChange(io)
    if (isExtended)
      await warn(io, options, 'the CA was renewed; give all clients the new ca.pem before the old one expires')
    if (plan.backupTo === undefined) await warn(io, options, 'without --backup-to, the cluster writes no backups')
    const machines = plan.machines.map((machine) => ({
      name: machine.name,
      url: urlOf(machine),
      directory: join(directory, machine.name),
    }))
    const lines = machines.map((machine) => `wrote ${machine.directory} for ${machine.url}\n`)
    const next = 'Copy each directory to its machine, and run its install.sh there as root.\n'
    await (options.json ? writeJson(io, { machines }) : write(io.stdout, `${lines.join('')}${next}`))
    io.exitWith(EXIT.ok)
  } catch (error) {
    const failure = failureOf(asOutputFailure(io, error))
    await reportError(io, failure, options.json === true, undefined)
    io.exitWith(failure.exitCode)
  }
}

function failureOf(error: unknown): CommandFailure {
  if (error instanceof CommandFailure) return error
  if (error instanceof ArchiveError) return usageError(error.message)
  const isWrongPath = (error as NodeJS.ErrnoException).code === 'ENOTDIR'
  return isWrongPath ? usageError(messageOf(error)) : new CommandFailure('OUTPUT', EXIT.notApplied, messageOf(error))
}

const readIfPresent = (path: string): string | undefined => (existsSync(path) ? readFileSync(path, 'utf8') : undefined)

/** Returns undefined for a new cluster. */
function readPlan(directory: string): ClusterPlan | undefined {
  if (directory === '') throw usageError('DIRECTORY must not be empty; use . for the current directory')
  const names = existsSync(directory) ? readdirSync(directory) : []
  const hasPlan = names.includes(PLAN_FILE)
  const foreign = names.find(
    (name) => ![...SECRETS, 'ca.pem', PLAN_FILE].includes(name.replace(/\.\w{8}\.partial$/, '')),
  )
  if (!hasPlan && foreign !== undefined)
    throw usageError(
      `${directory} contains ${foreign}, but no ${PLAN_FILE}; use a new directory, or that of the first run`,
    )
  if (!hasPlan) return undefined
  const text = readFileSync(join(directory, PLAN_FILE), 'utf8')
  let plan: ClusterPlan
  try {
    plan = JSON.parse(text) as ClusterPlan
    checkPlan(plan)
  } catch (error) {
    throw usageError(`${join(directory, PLAN_FILE)} is damaged, or is not from quorate init: ${messageOf(error)}`)
  }
  const missing = SECRETS.map((name) => join(directory, name)).find((path) => !readIfPresent(path)?.trim())
  if (missing !== undefined)
    throw usageError(
      `${missing} is missing or empty; restore it from a copy, because the cluster would reject a new one`,
    )
  return plan
}

/**
 * A CA that is not valid now, or would expire before the new certificates, is renewed. It keeps its name and key, so
 * that clients with the old ca.pem accept those certificates too.
 */
async function prepareAuthority(
  directory: string,
  lifetimeMs: number,
): Promise<{ authority: CertificateAuthority; isExtended: boolean }> {
  const key = readIfPresent(join(directory, 'ca.key'))
  const cert = readIfPresent(join(directory, 'ca.pem'))
  const create = (): Promise<CertificateAuthority> =>
    CertificateAuthority.create(CA_NAME, { key, to: new Date(Date.now() + 3_650 * DAY_MS) })
  let current: X509Certificate | undefined
  try {
    const privateKey = key === undefined ? undefined : createPrivateKey(key)
    current = cert === undefined ? undefined : new X509Certificate(cert)
    if (
      current !== undefined &&
      !(privateKey && current.subject === `CN=${CA_NAME}` && current.checkPrivateKey(privateKey))
    )
      throw new Error('they do not match')
  } catch (error) {
    throw usageError(`ca.pem and ca.key in ${directory} must be those that quorate init wrote: ${messageOf(error)}`)
  }
  if (current === undefined) return { authority: await create(), isExtended: false }
  const isExtended = [0, lifetimeMs + DAY_MS].some((laterMs) => validityProblem(current, Date.now() + laterMs))
  return { authority: isExtended ? await create() : new CertificateAuthority({ cert: cert!, key: key! }), isExtended }
}

/** Returns the contents by path, in the order in which they must be written. */
async function filesOf(
  directory: string,
  plan: ClusterPlan,
  authority: CertificateAuthority,
): Promise<Map<string, string>> {
  const files = new Map<string, string>()
  const add = (to: string, contents: Record<string, string>): void => {
    for (const [name, text] of Object.entries(contents)) files.set(join(to, name), text)
  }
  const secrets = Object.fromEntries(
    NODE_SECRETS.map((name) => [name, readIfPresent(join(directory, name)) ?? `${randomBytes(32).toString('hex')}\n`]),
  )
  const variables = {
    QUORATE_ENDPOINTS: plan.machines.map(urlOf).join(','),
    QUORATE_CA_FILE: resolve(directory, 'ca.pem'),
    QUORATE_TOKEN_FILE: resolve(directory, 'admin.token'),
    QUORATE_BACKUP_KEY_FILE: resolve(directory, 'backup.key'),
    ...withoutUndefined({ QUORATE_BACKUP_REGION: plan.backupRegion, QUORATE_BACKUP_ENDPOINT: plan.backupEndpoint }),
  }
  add(directory, {
    ...secrets,
    'ca.key': authority.key,
    'ca.pem': authority.cert,
    [PLAN_FILE]: `${JSON.stringify(plan, undefined, 2)}\n`,
    '.gitignore': readIfPresent(join(directory, '.gitignore')) ?? '*\n',
    'quorate.env': Object.entries(variables)
      .map(([name, value]) => `export ${name}=${shellQuote(value)}\n`)
      .join(''),
  })
  // A machine relays TLS to the stores that it does not host, so a client may receive any machine's certificate.
  const hosts = [...plan.machines.map(({ host }) => host), ...(plan.names ?? [])]
  const to = new Date(Date.now() + lifetimeOf(plan))
  for (const machine of plan.machines) {
    const { name, host } = machine
    if (OWN_FILES.has(name.toLowerCase()))
      throw usageError(`a machine cannot be named ${name}, like a file of the cluster`)
    // With the same key, a renewal changes a single file, so an interruption cannot leave a mismatched pair.
    const own = join(directory, name)
    const keyFile = join(own, 'node.key')
    const { cert, key } = await authority
      .issue({ name, hosts: [...new Set([host, ...hosts])], key: readIfPresent(keyFile), to })
      .catch((error: unknown) => {
        throw usageError(`${keyFile} cannot be certified (${messageOf(error)}); delete it to get a new key`)
      })
    add(own, { ...secrets, 'node.key': key, 'node.pem': cert, ...machineFiles(plan, machine) })
    // Only the initial members create the first account.
    if (machine.join !== undefined) files.delete(join(own, 'admin.token'))
  }
  return files
}
