// `quorate del`: deletes a key or a range. A missing key is not an error.
import { withoutUndefined } from '../../lib/objects.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import { keysOf, type DelCommandOptions } from '../shared/data-options.ts'
import { delRange } from './del-range.ts'
import { entryJson, EXIT, printable, writeJson, writeValue, usageError } from '../shared/output.ts'
import { argumentBytes, runCommand } from '../shared/run-command.ts'
import { prefixHint } from '../shared/suggested-command.ts'
import { recorded } from '../shared/outcome.ts'

export const del = (io: DataIo, key: string | undefined, options: DelCommandOptions): Promise<void> =>
  runCommand(io, options, async (context) => {
    const { client, signal } = context
    const { ifRevision, ifExists, prev, fence, note } = options
    const keys = keysOf(key, options.all === true ? { prefix: '' } : options)
    if (keys === undefined) throw usageError('specify either a KEY, a range (--prefix, --from or --to) or --all')
    if (keys === 'range') return delRange(context, options)
    const name = argumentBytes(key!, options.key64, 'KEY')
    const result = await recorded(
      io,
      client.delete(name, withoutUndefined({ signal, ifRevision, ifExists, prev, fence, note })),
    )
    const { deleted, revision, previous } = result
    if (options.json === true) {
      const body = { deleted: deleted ? 1 : 0, revision }
      await writeJson(io, prev === true ? { ...body, prev: previous === undefined ? null : entryJson(previous) } : body)
      return EXIT.ok
    }
    const summary = deleted ? `deleted at revision ${revision}\n` : 'no such key; nothing was deleted\n'
    await write(prev === true ? io.stderr : io.stdout, summary)
    const hint = deleted ? undefined : prefixHint('del', key!, options)
    if (hint !== undefined) await write(io.stderr, `hint: ${printable(hint)}\n`)
    if (previous !== undefined) await writeValue(io, previous.value)
    return EXIT.ok
  })
