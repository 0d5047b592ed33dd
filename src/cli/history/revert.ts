// `quorate revert`: returns a key or prefix to its state at a point in time. It shows the diff and asks for
// confirmation first.
import { ClientError, type RevertResult } from '../../client/index.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import { confirm } from '../data/read-stdin.ts'
import { CommandFailure, EXIT, keyJson, displayBytes, writeJson, usageError } from '../shared/output.ts'
import { ProgressLine } from '../shared/progress.ts'
import { runCommand, type CommandContext } from '../shared/run-command.ts'
import { differenceText, paintFor } from './format-diff.ts'
import { momentJson } from './diff.ts'
import { checkExcluded } from './matching.ts'
import { resolvedText, type PointInTimeArgument } from './point-in-time.ts'
import { historyTarget, type HistoryTargetOptions, type HistoryCommandTarget } from './history-target.ts'
import { recorded } from '../shared/outcome.ts'

export interface RevertCommandOptions extends HistoryTargetOptions {
  readonly to: PointInTimeArgument
  readonly all?: true
  readonly except?: readonly string[]
  readonly yes?: true
  readonly dryRun?: true
  readonly note?: string
}

/** The preview shows diffs for this many keys, and only the names of the rest. */
const DIFFS_MAX = 128

const HINTS = {
  COMPACTED: 'choose a later --to, or exclude the keys whose values are purged or compacted with --except',
}

export const revert = (io: DataIo, name: string | undefined, options: RevertCommandOptions): Promise<void> =>
  runCommand(io, options, (context) => run(context, name, options), { hints: HINTS })

async function run(context: CommandContext, name: string | undefined, options: RevertCommandOptions): Promise<number> {
  const { client, io, signal } = context
  const { all, except, note, json, yes, dryRun } = options
  if (json === true && yes !== true && dryRun !== true)
    throw usageError('--json cannot ask for confirmation; add --yes or --dry-run')
  const keys = targetOf(name, options)
  const { preview, warning } = await plan(context, keys, options)
  const since = preview.to.revision
  for (const entry of except ?? []) await checkExcluded(context, historyTarget(entry, {}), since)
  const batches = warning === undefined ? undefined : true
  if (json !== true) {
    await write(io.stderr, `reverting to ${resolvedText(options.to, preview.to)}\n${unchangedText(preview)}`)
    if (preview.keys.length === 0) {
      await write(io.stdout, 'nothing to revert: no key differs\n')
      return EXIT.ok
    }
    await show(context, preview)
    if (warning !== undefined) await write(io.stderr, warning)
  }
  if (dryRun === true) {
    if (json === true) await writeJson(io, resultJson(preview))
    else await write(io.stdout, `dry run: ${countOf(preview.keys)} would be reverted\n`)
    return EXIT.ok
  }
  if (json !== true && yes !== true && !(await confirm(io, signal, `revert ${countOf(preview.keys)}?`)))
    throw new CommandFailure(
      'ABORTED',
      EXIT.notApplied,
      'nothing was written; use --yes to revert without confirmation',
    )
  // Write only what the preview showed. The target revision is fixed, and the revert fails if an affected key has
  // changed since the preview.
  const request = { to: preview.to.revision, ifRevision: preview.revision, all, except, note, batches, signal }
  const progress = new ProgressLine(io.stderr, { verb: 'reverted', unit: 'keys', total: preview.keys.length })
  let result: RevertResult
  try {
    result = await recorded(io, client.revert(keys, { ...request, onProgress: (done) => progress.update(done) }))
  } finally {
    await progress.end()
  }
  if (json === true) await writeJson(io, resultJson(result))
  else await write(io.stdout, `${countOf(result.keys)} reverted at revision ${result.revision}\n`)
  return EXIT.ok
}

function targetOf(name: string | undefined, options: RevertCommandOptions): HistoryCommandTarget {
  if (options.prefix === '') throw usageError('--prefix is empty; to revert every key, pass --all instead')
  const keys = historyTarget(name, options.all === true ? { prefix: '' } : options)
  const outside = options.except?.find((entry) => entry === '' || !canMatch(entry, keys))
  if (outside === undefined) return keys
  throw usageError(`--except ${JSON.stringify(outside)} is outside the reverted keys; specify the full key or prefix`)
}

/**
 * Whether an --except entry covers any of the keys to revert. An entry is a key, or a prefix that ends with a slash.
 */
function canMatch(entry: string, keys: HistoryCommandTarget): boolean {
  const excluded = Buffer.from(entry).toString('latin1')
  const reverted = Buffer.from('key' in keys ? keys.key : keys.prefix).toString('latin1')
  if (excluded.endsWith('/') && reverted.startsWith(excluded)) return true
  return 'key' in keys ? excluded === reverted : excluded.startsWith(reverted)
}

/**
 * Performs a dry run. Batches are requested only if one transaction is not enough, or if one request cannot compare
 * all keys in time, as when a large revert is resumed. `warning` is set in these cases.
 */
async function plan(
  { client, signal }: CommandContext,
  keys: HistoryCommandTarget,
  { to, all, except, note }: RevertCommandOptions,
): Promise<{ preview: RevertResult; warning?: string }> {
  const request = { to: to.moment, all, except, note, dryRun: true, signal }
  try {
    return { preview: await client.revert(keys, request) }
  } catch (error) {
    if (!(error instanceof ClientError) || !['RANGE_TOO_LARGE', 'TIMEOUT'].includes(error.code)) throw error
    const preview = await client.revert(keys, { ...request, batches: true })
    const reason =
      error.code === 'TIMEOUT'
        ? 'One request could not compare all keys in time, so this revert runs in batches and may not be atomic.'
        : `${countOf(preview.keys)} need ${preview.transactions} transactions, so this revert is not atomic.`
    const resume = `If it is interrupted, run it again with --to r${preview.to.revision} to resume.`
    return { preview, warning: `${reason} ${resume}\n` }
  }
}

const resultJson = ({ revision, to, keys, skipped, excluded, ...counts }: RevertResult): object => ({
  revision,
  to: momentJson(to),
  keys: keys.map(({ key, ...facts }) => ({ ...keyJson(key), ...facts })),
  skipped: skipped.map(keyJson),
  excluded: excluded.map(keyJson),
  ...counts,
})

const countOf = ({ length }: readonly unknown[]): string => `${length} ${length === 1 ? 'key' : 'keys'}`

function unchangedText({ skipped, skippedCount, excluded, excludedCount }: RevertResult): string {
  const lines = [
    ...skipped.map((key) => `skipped because it has a lease: ${displayBytes(key)}\n`),
    ...excluded.map((key) => `excluded: ${displayBytes(key)}\n`),
  ]
  const others = skippedCount + excludedCount - lines.length
  return lines.join('') + (others === 0 ? '' : `and ${others} more leased or excluded keys\n`)
}

/** Prints the diff from the current values to the earlier values. */
async function show({ client, io, signal }: CommandContext, { keys, to, revision }: RevertResult): Promise<void> {
  const paint = paintFor(io)
  for (const [nth, { key, type, precedenceOnly }] of keys.entries()) {
    if (precedenceOnly === true) await write(io.stdout, `rewrite to revert its precedence: ${displayBytes(key)}\n`)
    else if (nth >= DIFFS_MAX) await write(io.stdout, `${type === 'put' ? 'revert' : 'delete'}: ${displayBytes(key)}\n`)
    else {
      const found = await client.diff({ key }, { since: to.revision, until: revision, signal })
      for (const { before, after } of found.keys)
        await write(io.stdout, differenceText({ key, before: after, after: before }, paint))
    }
  }
}
