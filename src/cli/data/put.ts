// `quorate put`: writes one key, with a value from the command line or from standard input.
import { WIRE_LIMITS } from '../../api/limits.ts'
import type { PutOptions } from '../../client/index.ts'
import { withoutUndefined } from '../../lib/objects.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import type { PutCommandOptions } from '../shared/data-options.ts'
import { entryJson, EXIT, writeJson, writeValue } from '../shared/output.ts'
import { readStdin } from './read-stdin.ts'
import { argumentBytes, runCommand } from '../shared/run-command.ts'
import { recorded } from '../shared/outcome.ts'

export const put = (io: DataIo, key: string, value: string, options: PutCommandOptions): Promise<void> =>
  runCommand(io, options, async ({ client, signal }) => {
    const bytes =
      value === '-' && options.value64 !== true
        ? await readStdin(io, signal, WIRE_LIMITS.valueBytesMax)
        : argumentBytes(value, options.value64, 'VALUE')
    const putOptions: PutOptions = {
      signal,
      ifRevision: options.ifRevision,
      ifAbsent: options.ifAbsent,
      ifExists: options.ifExists,
      contentType: options.contentType,
      prev: options.prev,
      ttlMs: options.ttl,
      lease: options.lease,
      keepTtl: options.keepTtl,
      fence: options.fence,
      note: options.note,
    }
    const { revision, created, previous } = await recorded(
      io,
      client.put(argumentBytes(key, options.key64, 'KEY'), bytes, withoutUndefined(putOptions)),
    )
    if (options.json === true) {
      const prev = options.prev === true ? { prev: previous === undefined ? null : entryJson(previous) } : {}
      await writeJson(io, { revision, created, ...prev })
      return EXIT.ok
    }
    // With --prev, stdout is reserved for the previous value.
    await write(
      options.prev === true ? io.stderr : io.stdout,
      `${created ? 'created' : 'replaced'} at revision ${revision}\n`,
    )
    if (previous !== undefined) await writeValue(io, previous.value)
    return EXIT.ok
  })
