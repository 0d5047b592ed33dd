// `import --diff`: collects the old and new values, and formats them as `quorate diff` does.
import type { Entry } from '../../client/index.ts'
import { OCTET_STREAM } from '../../client/entries/entry.ts'
import { keyToBytes, type KeyString } from '../../lib/bytes.ts'
import { differenceText, paintFor, type ShownDifference } from '../history/format-diff.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import { bytesJson, changeMetadataJson, entryJson, keyJson } from '../shared/output.ts'
import type { ImportedEntry } from './import-entry.ts'

export class ImportDiff {
  readonly #differences: (ShownDifference & { readonly key: Buffer })[] = []

  add(name: KeyString, before: Entry | undefined, entry: ImportedEntry | undefined): void {
    const after = entry && { value: entry.value, contentType: entry.contentType ?? OCTET_STREAM }
    this.#differences.push({ key: keyToBytes(name), before, after })
  }

  async print(io: DataIo): Promise<void> {
    const paint = paintFor(io)
    for (const difference of this.#sorted()) if (!(await write(io.stdout, differenceText(difference, paint)))) break
  }

  json(): object[] {
    return this.#sorted().map(differenceJson)
  }

  #sorted(): ShownDifference[] {
    return this.#differences.sort((one, other) => one.key.compare(other.key))
  }
}

const differenceJson = ({ key, before, after }: ShownDifference): object => ({
  ...keyJson(key),
  before: before === undefined ? null : { ...entryJson(before), ...changeMetadataJson(before) },
  after: after === undefined ? null : { ...bytesJson('value', after.value), contentType: after.contentType },
})
