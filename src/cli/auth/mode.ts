// `quorate auth mode`. It asks before it closes the nodes that need enforced accounts.
import type { AuthMode } from '../../api/auth.ts'
import { confirm } from '../data/read-stdin.ts'
import type { DataIo } from '../shared/data-io.ts'
import type { CommonOptions } from '../shared/data-options.ts'
import { CommandFailure, EXIT, usageError } from '../shared/output.ts'
import { readDiagnostics } from '../shared/read-route.ts'
import type { CommandContext } from '../shared/run-command.ts'
import { applyChange, runOnShards } from './auth.ts'

export const setMode = (io: DataIo, mode: AuthMode, options: CommonOptions & { readonly yes?: true }): Promise<void> =>
  runOnShards(io, options, async (context) => {
    if (mode !== 'enforce' && options.yes !== true) await confirmClosing(io, options, context)
    return applyChange(io, context, { mode }, `mode: ${mode}`, options)
  })

async function confirmClosing(io: DataIo, options: CommonOptions, context: CommandContext): Promise<void> {
  const { client, signal } = context
  if ((await client.auth.list(undefined, { signal })).mode !== 'enforce') return
  const { members = [] } = await readDiagnostics(context, options)
  const closing = members.filter(({ settings }) => settings['open-access'] === 'no').map(({ name }) => name)
  if (closing.length === 0) return
  const effect =
    `unless accounts are enforced, these nodes are not ready and serve only admin tokens: ${closing.join(', ')}. ` +
    'Keep enforcing accounts, or first restart the nodes with QUORATE_OPEN_ACCESS=yes'
  if (options.json === true || io.stdin.isTTY !== true) throw usageError(`${effect}. To close them, add --yes`)
  if (!(await confirm(io, signal, `${effect}.\nclose these nodes?`)))
    throw new CommandFailure('ABORTED', EXIT.notApplied, 'the mode was not changed')
}
