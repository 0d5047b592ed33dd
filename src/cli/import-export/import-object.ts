// Reads a JSON object whose members are keys and their values, such as {"shop/theme": "dark", "shop/port": 8080}.
import { InputError, type EntryReader, type Flattening, type ImportedEntry, type InputEnd } from './import-entry.ts'
import { JsonChunks, membersOf } from './import-json.ts'

/** The size is limited because, unlike the other formats, this one is held in memory. */
const MEBIBYTES_MAX = 64

type Members = Iterable<readonly [key: string, value: string]>

export interface ObjectContent {
  readonly members: Members
  readonly flattening?: Flattening
}

export class ObjectReader implements EntryReader {
  readonly #parse: (text: string) => ObjectContent
  readonly #json = new JsonChunks([], () => {})
  readonly #chunks: Buffer[] = []
  #bytes = 0

  constructor(parse = (text: string): ObjectContent => ({ members: flatMembers(text) })) {
    this.#parse = parse
  }

  push(chunk: Buffer): readonly ImportedEntry[] {
    this.#json.write(chunk)
    this.#chunks.push(chunk)
    this.#bytes += chunk.length
    if (this.#bytes > MEBIBYTES_MAX * 1_048_576)
      throw new InputError(`a JSON object can have at most ${MEBIBYTES_MAX} MiB; write one entry per line instead`)
    return []
  }

  end(): InputEnd {
    if (!this.#json.end()) throw new InputError('the JSON object is not closed')
    const { members, flattening } = this.#parse(Buffer.concat(this.#chunks).toString('utf8'))
    const entries = Array.from(members, ([key, value]) => entryOf(key, value))
    return { entries, flattening, incompleteness: entries.length === 0 ? 'is empty' : undefined }
  }
}

/** Numbers and booleans keep their spelling, because parsing would change 1.10 or a 64-bit id. */
function* flatMembers(text: string): Members {
  for (const [name, token] of membersOf(text)) {
    if (token === '{' || token === '[' || token === 'null')
      throw new InputError(`the value of ${name} must be a string, a number or a boolean, unless you pass --nested`)
    yield [JSON.parse(name) as string, token.startsWith('"') ? (JSON.parse(token) as string) : token]
  }
}

function entryOf(key: string, value: string): ImportedEntry {
  if (!key.isWellFormed() || !value.isWellFormed())
    throw new InputError(`the member ${JSON.stringify(key)} has a lone surrogate, which UTF-8 cannot encode`)
  return { key, value: Buffer.from(value), hasLease: false }
}
