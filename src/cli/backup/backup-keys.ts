// Finds the keys of a backup command. It uses the node's variable, so that no backup is unencrypted by accident.
import { keyIdOf } from '../../backup/format/cipher.ts'
import { readKeyFiles } from '../../backup/schedule/open-archive.ts'
import { messageOf } from '../../lib/errors.ts'
import { pathOf } from '../../server/config/raw-values.ts'
import { misspellingOf } from '../../server/config/unknown-variables.ts'
import { CommandFailure, EXIT, usageError } from '../shared/output.ts'

const KEY_VARIABLE = 'QUORATE_BACKUP_KEY_FILE'

interface KeyOptions {
  readonly keyFile?: string | readonly string[]
}

export interface WritingKey {
  readonly key: Buffer
  readonly keyFile: string
  readonly keyId: string
}

/** Resolves with the variable's file, or with the reason why it has no key. */
async function fileInVariable(): Promise<{ readonly file?: string; readonly problem?: string }> {
  const text = process.env[KEY_VARIABLE]
  if (!text) return {}
  const file = pathOf(text)
  return await readKeyFiles(file).then(
    () => ({ file }),
    (error: unknown) => ({ problem: `${KEY_VARIABLE} is set, but ${messageOf(error)}` }),
  )
}

/** The flag replaces the variable. Resolves with undefined only if neither is set. */
export async function keyToWrite({ keyFile: flag }: KeyOptions): Promise<WritingKey | undefined> {
  const { file: keyFile, problem } = typeof flag === 'string' ? { file: flag } : await fileInVariable()
  if (problem !== undefined) throw new CommandFailure('BAD_KEY', EXIT.notApplied, problem)
  const misspelt = misspellingOf(KEY_VARIABLE, process.env) ?? misspellingOf('QUORATE_BACKUP_KEYFILE', process.env)
  if (keyFile === undefined && misspelt !== undefined)
    throw usageError(
      `${misspelt} is set, but the backup would not be encrypted; set ${KEY_VARIABLE}, or pass --key-file`,
    )
  const [key] = await readKeyFiles(keyFile)
  return key && { key, keyFile: keyFile!, keyId: keyIdOf(key) }
}

/** The variable adds to the flags. A file without a key is no error yet, because the backup may not need it. */
export const keyFilesToRead = async ({ keyFile = [] }: KeyOptions): Promise<string[]> =>
  [keyFile, (await fileInVariable()).file ?? []].flat()

/** Explains why the variable did not supply the key that a backup needs. */
export const missingKeyHint = async (code: string): Promise<string | undefined> =>
  code === 'KEY_NEEDED' || code === 'WRONG_KEY' ? (await fileInVariable()).problem : undefined
