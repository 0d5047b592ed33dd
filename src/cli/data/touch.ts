// `quorate touch`.
import { withoutUndefined } from '../../lib/objects.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import type { TouchCommandOptions } from '../shared/data-options.ts'
import { recorded } from '../shared/outcome.ts'
import { CommandFailure, EXIT, writeJson } from '../shared/output.ts'
import { argumentBytes, runCommand } from '../shared/run-command.ts'

export const touch = (io: DataIo, key: string, options: TouchCommandOptions): Promise<void> =>
  runCommand(io, options, async ({ client, signal }) => {
    const { ifRevision, ttl, fence, note } = options
    const name = argumentBytes(key, options.key64, 'KEY')
    const isFound = await recorded(
      io,
      client.touch(name, withoutUndefined({ ifRevision, ttlMs: ttl, fence, note, signal })),
      Boolean,
    )
    if (!isFound)
      throw new CommandFailure('KEY_NOT_FOUND', EXIT.notFound, `the key ${JSON.stringify(key)} does not exist`)
    if (options.json === true) await writeJson(io, { found: true })
    else
      await write(
        io.stdout,
        `${ttl === undefined ? 'restarted the TTL, if the key has one' : ttl === Infinity ? 'removed the TTL' : 'changed the TTL'}\n`,
      )
    return EXIT.ok
  })
