// `quorate append`.
import { WIRE_LIMITS } from '../../api/limits.ts'
import { withoutUndefined } from '../../lib/objects.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import type { AddCommandOptions } from '../shared/data-options.ts'
import { recorded } from '../shared/outcome.ts'
import { EXIT, writeJson } from '../shared/output.ts'
import { argumentBytes, runCommand } from '../shared/run-command.ts'
import { readStdin } from './read-stdin.ts'

export const append = (io: DataIo, key: string, value: string, options: AddCommandOptions): Promise<void> =>
  runCommand(io, options, async ({ client, signal }) => {
    const { ifRevision, fence, note } = options
    const bytes = value === '-' ? await readStdin(io, signal, WIRE_LIMITS.valueBytesMax) : Buffer.from(value)
    const response = await recorded(
      io,
      client.append(
        argumentBytes(key, options.key64, 'KEY'),
        bytes,
        withoutUndefined({ ifRevision, fence, note, signal }),
      ),
    )
    const { revision, created } = response
    if (options.json === true) await writeJson(io, { revision, created })
    else await write(io.stdout, `${created ? 'created' : 'appended'} at revision ${revision}\n`)
    return EXIT.ok
  })
