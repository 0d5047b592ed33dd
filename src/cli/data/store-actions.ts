// `quorate add`, `append`, `txn` and `compact`.
import { readFile } from 'node:fs/promises'
import { messageOf } from '../../lib/errors.ts'
import { repeatedMembers } from '../../lib/json-members.ts'
import { withoutUndefined } from '../../lib/objects.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import { decodeFileText, FileTextError } from '../../lib/file-text.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import type { AddCommandOptions, CommonOptions, NoteCommandOptions } from '../shared/data-options.ts'
import { CommandFailure, EXIT, warnOfMistake, writeJson } from '../shared/output.ts'
import { readStdin } from './read-stdin.ts'
import { argumentBytes, runCommand } from '../shared/run-command.ts'
import { recordChange, recorded } from '../shared/outcome.ts'

/** The server's limit for a request body. */
const TXN_BYTES_MAX = 3 * 1_048_576

export const add = (io: DataIo, key: string, by: bigint, options: AddCommandOptions): Promise<void> =>
  runCommand(io, options, async ({ client, signal }) => {
    const { ifRevision, fence, note } = options
    const { value, revision } = await recorded(
      io,
      client.add(argumentBytes(key, options.key64, 'KEY'), by, withoutUndefined({ ifRevision, fence, note, signal })),
    )
    if (options.json === true) await writeJson(io, { value: String(value), revision })
    else await write(io.stdout, `${value}\n`)
    return EXIT.ok
  })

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

/** Exits with 4 if the comparisons failed, so that scripts can branch on the result. */
export const txn = (io: DataIo, file: string, options: CommonOptions & NoteCommandOptions): Promise<void> =>
  runCommand(io, options, async ({ client, signal }) => {
    const bytes = await contentOf(io, file, signal)
    const document = documentOf(bytes, file)
    for (const name of repeatedMembers(decodeFileText(bytes)))
      await warnOfMistake(io, options, `the field ${JSON.stringify(name)} is repeated, and only its last value is used`)
    const response = await client.txnDocument(document, { signal, note: options.note })
    if (hasWrites((document as TxnBranches)[response['succeeded'] === true ? 'then' : 'else'])) recordChange(io)
    await write(
      io.stdout,
      `${options.json === true ? JSON.stringify(response) : JSON.stringify(response, undefined, 2)}\n`,
    )
    return response['succeeded'] === true ? EXIT.ok : EXIT.precondition
  })

type TxnBranches = Partial<Record<'then' | 'else', readonly { readonly get?: object; readonly txn?: TxnBranches }[]>>

/** The node has validated the steps. Both branches of a nested transaction count. */
const hasWrites = (steps: TxnBranches['then']): boolean =>
  steps?.some(({ get, txn: nested }) => (nested ? hasWrites(nested.then) || hasWrites(nested.else) : !get)) === true

async function contentOf(io: DataIo, file: string, signal: AbortSignal): Promise<Uint8Array> {
  if (file === '-') return readStdin(io, signal, TXN_BYTES_MAX)
  try {
    return await readFile(file)
  } catch (error) {
    throw new CommandFailure('BAD_REQUEST', EXIT.usage, `${file} cannot be read: ${messageOf(error)}`)
  }
}

function documentOf(bytes: Uint8Array, file: string): object {
  const where = file === '-' ? 'standard input' : file
  let document: unknown
  try {
    document = JSON.parse(decodeFileText(bytes)) as unknown
  } catch (error) {
    const { message } = error as Error
    const fault = error instanceof FileTextError ? message : `is not valid JSON: ${message}`
    throw new CommandFailure('BAD_REQUEST', EXIT.usage, `${where} ${fault}`)
  }
  if (typeof document !== 'object' || document === null || Array.isArray(document))
    throw new CommandFailure(
      'BAD_REQUEST',
      EXIT.usage,
      `${where} is not a transaction: it must be {"if": [...], "then": [...], "else": [...]}`,
    )
  return document
}

export const compact = (io: DataIo, revision: number, options: CommonOptions): Promise<void> =>
  runCommand(io, options, async ({ client, signal }) => {
    const compactRevision = await recorded(io, client.compact(revision, { signal }))
    if (options.json === true) await writeJson(io, { compactRevision })
    else await write(io.stdout, `history now starts at revision ${compactRevision}\n`)
    return EXIT.ok
  })
