// Detects the text encoding and the format of an import from its content.
import { encodingOf } from '../../config/file-text.ts'
import { ArrayReader, EtcdReader } from './import-documents.ts'
import { InputError } from './import-entry.ts'
import type { EntryReader, ImportedEntry, InputEnd } from './import-entry.ts'
import { FlatReader } from './import-flat.ts'
import { membersOf } from './import-json.ts'
import { ENTRY_MEMBERS, LineReader } from './import-lines.ts'

/** Enough to distinguish the formats, even with whitespace added by an editor. */
const BEGINNING_MAX = 4_096
const GZIP = Buffer.of(0x1f, 0x8b)

export class InputReader implements EntryReader {
  #beginning = Buffer.alloc(0)
  #reader: EntryReader | undefined
  /** Set for UTF-16, which Windows PowerShell produces when redirecting output. */
  #decoder: InstanceType<typeof TextDecoder> | undefined

  push(chunk: Buffer): readonly ImportedEntry[] {
    if (this.#reader !== undefined) return this.#reader.push(this.#utf8(chunk))
    this.#beginning = Buffer.concat([this.#beginning, chunk])
    return this.#recognise(this.#beginning.length >= BEGINNING_MAX)
  }

  end(): InputEnd {
    if (this.#reader !== undefined) return this.#reader.end()
    if (this.#beginning.length === 0) return { entries: [], lack: 'is empty' }
    const entries = this.#recognise(true)
    const rest = this.#reader!.end()
    return { ...rest, entries: [...entries, ...rest.entries] }
  }

  /** Waits for more input if the format is still ambiguous, unless `mustDecide` is set. */
  #recognise(isEnough: boolean): readonly ImportedEntry[] {
    const bytes = this.#beginning
    if (bytes.subarray(0, 2).equals(GZIP))
      throw new InputError('this is compressed; use gunzip -c FILE | quorate import -')
    if (bytes.length < 4 && !isEnough) return []
    const encoding = encodingOf(bytes)
    if (encoding !== 'utf-8') this.#decoder = new TextDecoder(encoding, { fatal: true })
    const text = this.#utf8(bytes)
    const body = text.subarray(0, 3).equals(BYTE_ORDER_MARK) ? text.subarray(3) : text
    const reader = readerOf(body.toString('utf8', 0, BEGINNING_MAX), isEnough)
    if (reader === undefined && !isEnough) {
      this.#decoder = undefined
      return []
    }
    this.#reader = reader ?? new LineReader()
    this.#beginning = Buffer.alloc(0)
    return this.#reader.push(body)
  }

  #utf8(chunk: Buffer): Buffer {
    if (this.#decoder === undefined) return chunk
    try {
      return Buffer.from(this.#decoder.decode(chunk, { stream: true }))
    } catch {
      throw new InputError('this begins as UTF-16 and is not valid UTF-16; save it as UTF-8')
    }
  }
}

const BYTE_ORDER_MARK = Buffer.of(0xef, 0xbb, 0xbf)

const ENTRY_CORE = /^"(?:key|value)(?:64)?"$/
/** Members that identify an etcd document, each with the first token of its value. */
const ETCD_MARK = /^(?:"header"\{|"kvs"\[)$/

/**
 * Chooses the reader, or returns undefined if more input is needed. `mustDecide` means that no more will be inspected.
 */
function readerOf(beginning: string, isEnough: boolean): EntryReader | undefined {
  const first = beginning.trimStart()[0]
  if (first === undefined) return undefined
  if (first === '[') return new ArrayReader()
  if (first !== '{') return new LineReader()
  const members = membersOf(beginning)
  let hasOwnName = false
  for (let next = members.next(); ; next = members.next()) {
    if (next.done === true) {
      if (!next.value && !isEnough) return undefined
      return next.value || hasOwnName ? new FlatReader() : new LineReader()
    }
    const [name, token] = next.value
    if (ETCD_MARK.test(name + token)) return new EtcdReader()
    if (ENTRY_CORE.test(name) || name + token === '"end"true') return new LineReader()
    hasOwnName ||= !ENTRY_MEMBERS.has(name.slice(1, -1))
  }
}
