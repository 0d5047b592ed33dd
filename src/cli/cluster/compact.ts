// `quorate compact`.
import { write, type DataIo } from '../shared/data-io.ts'
import type { CommonOptions } from '../shared/data-options.ts'
import { recorded } from '../shared/outcome.ts'
import { EXIT, writeJson } from '../shared/output.ts'
import { runCommand } from '../shared/run-command.ts'

export const compact = (io: DataIo, revision: number, options: CommonOptions): Promise<void> =>
  runCommand(io, options, async ({ client, signal }) => {
    const compactRevision = await recorded(io, client.compact(revision, { signal }))
    if (options.json === true) await writeJson(io, { compactRevision })
    else await write(io.stdout, `history now starts at revision ${compactRevision}\n`)
    return EXIT.ok
  })
