// Key reads: single keys, JSON values, and several keys at one revision.
import type { ClientCore } from '../core.ts'
import { getRequest } from '../network/requests.ts'
import { argumentError, ClientError } from '../values/client-error.ts'
import { GetResult } from '../values/entry.ts'
import { keyString } from '../values/keys.ts'
import type { Key } from '../values/keys.ts'
import { ALLOWED, checkOptions } from '../values/option-checks.ts'
import type { GetJsonOptions, GetManyOptions, GetOptions } from '../values/options.ts'
import { isSchema, issuesText } from '../values/schema.ts'
import { messageOf } from '../values/warning.ts'

export function get(core: ClientCore, key: Key, options: GetOptions): Promise<GetResult | undefined> {
  // The batch endpoint does not support historical reads.
  const isHistorical = options.revision !== undefined || options.at !== undefined
  return isHistorical ? core.run(getRequest(key, options), options) : core.get(key, options)
}

export async function getJson(core: ClientCore, key: Key, options: Partial<GetJsonOptions>): Promise<unknown> {
  if (isSchema(options)) throw argumentError('BAD_PARAMETER', 'pass the schema as an option: getJson(key, { schema })')
  checkOptions(options, ALLOWED.getJson)
  const entry = await get(core, key, options)
  if (entry === undefined) return undefined
  let value: unknown
  try {
    value = entry.json()
  } catch (error) {
    throw invalidValue(entry, 'is not valid JSON', [{ message: messageOf(error) }], error)
  }
  if (options.schema === undefined) return value
  const result = await options.schema['~standard'].validate(value)
  if (result.issues !== undefined) throw invalidValue(entry, 'does not match the schema', result.issues)
  return result.value
}

function invalidValue(
  { keyText, revision }: GetResult,
  problem: string,
  issues: Parameters<typeof issuesText>[0],
  cause?: unknown,
): ClientError {
  const message = `getJson failed: the value of ${keyText} ${problem}: ${issuesText(issues)}`
  const details = { revision, issues }
  return new ClientError('INVALID_VALUE', message, { outcome: 'not-applied', retryable: false, details, cause })
}

export async function getMany(
  core: ClientCore,
  keys: readonly Key[],
  options: GetManyOptions,
): Promise<(GetResult | undefined)[]> {
  checkOptions(options, ALLOWED.getMany)
  const isArray: boolean = Array.isArray(keys)
  if (!isArray) throw argumentError('BAD_PARAMETER', 'getMany takes an array of keys')
  // Validate every key first, so that an invalid one cannot leave earlier reads running without a handler.
  for (const key of keys) keyString(key)
  if (options.revision !== undefined) return Promise.all(keys.map((key) => get(core, key, options)))

  const { clock } = core.context
  const deadlineMs = clock.now() + (options.timeoutMs ?? core.timeoutMs)
  const remainingMs = (): number => Math.max(1, Math.floor(deadlineMs - clock.now()))
  // Copy the array, because the caller could modify it before the second round of reads.
  const wanted = [...keys]
  for (let timeoutMs = options.timeoutMs; ; timeoutMs = remainingMs()) {
    try {
      return await readSnapshot(core, wanted, { ...options, timeoutMs }, remainingMs)
    } catch (error) {
      // The snapshot's revision was compacted between the two rounds of reads.
      if (!(error instanceof ClientError) || error.code !== 'COMPACTED' || clock.now() >= deadlineMs) throw error
    }
  }
}

/**
 * Reads the keys at one revision. The first round is batched, and different batches may see different revisions. The
 * lowest of them becomes the snapshot's revision; like all the others, it satisfies the requested consistency. A key
 * that was read at a higher revision is read again, unless its entry shows that it has not changed since the snapshot.
 */
async function readSnapshot(
  core: ClientCore,
  keys: readonly Key[],
  options: GetManyOptions,
  remainingMs: () => number,
): Promise<(GetResult | undefined)[]> {
  const readAt: number[] = []
  const entries = await Promise.all(
    keys.map((key, at) => core.get(key, { ...options, onRevision: (revision) => (readAt[at] = revision) })),
  )
  const revision = readAt.reduce((lowest, next) => Math.min(lowest, next), Infinity)
  const stalenessMs = entries[readAt.indexOf(revision)]?.stalenessMs
  const pinned = { ...options, revision, minRevision: revision, timeoutMs: remainingMs() }
  return Promise.all(
    entries.map(async (entry, at) => {
      if (readAt[at] === revision) return entry
      const found = entry !== undefined && entry.revision <= revision ? entry : await get(core, keys[at]!, pinned)
      return found && new GetResult(found, { storeRevision: revision, stalenessMs })
    }),
  )
}
