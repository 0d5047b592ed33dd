// Recognises what an input is by its content: the encoding of its text, and which store has written it.
import { encodingOf } from '../../config/file-text.ts'
import { ArrayReader, EtcdReader } from './import-documents.ts'
import { InputError } from './import-entry.ts'
import type { EntryReader, ImportedEntry, InputEnd } from './import-entry.ts'
import { FlatReader } from './import-flat.ts'
import { membersOf } from './import-json.ts'
import { ENTRY_MEMBERS, LineReader } from './import-lines.ts'

/** Enough to tell the formats apart, whatever white space an editor has added. Bytes. */
const BEGINNING_MAX = 4_096
const GZIP = Buffer.of(0x1f, 0x8b)

export class InputReader implements EntryReader {
  #beginning = Buffer.alloc(0)
  #reader: EntryReader | undefined
  /** Windows PowerShell redirects to UTF-16. */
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

  /** `isEnough`: decides, whatever there is. */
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
/** Members that only a document of etcd has, with the first token of their values. */
const ETCD_MARK = /^(?:"header"\{|"kvs"\[)$/

/** Undefined if the beginning does not tell. `isEnough`: no more of the input is going to be inspected. */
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
