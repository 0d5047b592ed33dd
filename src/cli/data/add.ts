// `quorate add`.
import { withoutUndefined } from '../../lib/objects.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import type { CounterCommandOptions } from '../shared/data-options.ts'
import { recorded } from '../shared/outcome.ts'
import { EXIT, writeJson } from '../shared/output.ts'
import { argumentBytes, runCommand } from '../shared/run-command.ts'

export const add = (io: DataIo, key: string, by: bigint | undefined, options: CounterCommandOptions): Promise<void> =>
  runCommand(io, options, async ({ client, signal }) => {
    const { ifRevision, min, max, ttl, fence, note } = options
    const { value, revision, ttlMs } = await recorded(
      io,
      client.add(
        argumentBytes(key, options.key64, 'KEY'),
        by ?? 1n,
        withoutUndefined({ ifRevision, min, max, ttlMs: ttl, fence, note, signal }),
      ),
    )
    if (options.json === true) await writeJson(io, { value: String(value), ttlMs, revision })
    else await write(io.stdout, `${value}\n`)
    return EXIT.ok
  })
