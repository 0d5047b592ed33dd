// `quorate compact`.
import { write, type DataIo } from '../shared/data-io.ts'
import type { CommonOptions } from '../shared/data-options.ts'
import { recorded } from '../shared/outcome.ts'
import { EXIT, writeJson, type Hints } from '../shared/output.ts'
import { runCommand, type CommandContext } from '../shared/run-command.ts'

const HINTS: Hints = { COMPACTED: 'nothing is left to discard before that revision' }

export function compact(io: DataIo, revision: number, options: CommonOptions): Promise<void> {
  const run = async ({ client, signal }: CommandContext): Promise<number> => {
    const compactRevision = await recorded(io, client.compact(revision, { signal }))
    if (options.json === true) await writeJson(io, { compactRevision })
    else await write(io.stdout, `history now starts at revision ${compactRevision}\n`)
    return EXIT.ok
  }
  return runCommand(io, options, run, { hints: HINTS })
}
