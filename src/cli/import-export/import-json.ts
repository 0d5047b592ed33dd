// A streaming JSON parser that keeps only the selected values in memory and reports errors with line and column.
import { JSONParser, TokenType } from '@streamparser/json'
import { repeatedMembers } from '../../lib/json-members.ts'
import { InputError } from './import-entry.ts'

/** Size of the parser's string buffer in bytes, which speeds up long strings. */
const STRING_BUFFER = 65_536

export const duplicateText = (name: string): string => `the member ${JSON.stringify(name)} occurs more than once`

class DuplicateMemberError extends Error {}

export class JsonChunks {
  readonly #parser: JSONParser
  /** Validates the input, because the parser would silently replace invalid UTF-8. */
  readonly #utf8 = new TextDecoder('utf-8', { fatal: true })
  /** Total size of the previous chunks. */
  #before = 0
  /** Offset of the current token. */
  #token = 0
  #line = 1
  /** Offset of the start of the current line. */
  #lineStart = 0
  /**
   * The member names of each open object, tracked to detect duplicates. The parser would silently keep only the last
   * duplicate.
   */
  readonly #names: Set<string>[] = []
  /** The previous token, if it is a string. */
  #lastString: string | undefined

  /** `onValue` receives the values at `paths`, such as `$.kvs.*`, each with its key or index. */
  constructor(paths: string[], onValue: (value: unknown, key: string | number | undefined) => void) {
    this.#parser = new JSONParser({ paths, keepStack: false, stringBufferSize: STRING_BUFFER })
    this.#parser.onToken = ({ token, value, offset }) => {
      this.#token = offset
      this.#checkNames(token, value)
    }
    this.#parser.onValue = ({ value, key }) => onValue(value, key)
  }

  /** Throws an {@link InputError} on a syntax error or a duplicate member. */
  write(chunk: Buffer): void {
    this.#checkEncoding(chunk)
    try {
      this.#parser.write(chunk)
    } catch (error) {
      if (error instanceof InputError) throw error
      const offset = error instanceof DuplicateMemberError ? this.#token : offsetOf(error as Error, this.#token)
      this.#count(chunk, offset - this.#before)
      if (error instanceof DuplicateMemberError) throw new InputError(`line ${this.#line}: ${error.message}`)
      throw new InputError(`line ${this.#line}, column ${offset - this.#lineStart + 1}: invalid JSON`)
    }
    this.#count(chunk, chunk.length)
    this.#before += chunk.length
  }

  /** Returns whether the document is complete. */
  end(): boolean {
    if (this.#parser.isEnded) return true
    try {
      this.#parser.end()
      return true
    } catch {
      return false
    }
  }

  #checkNames(token: TokenType, value: unknown): void {
    if (token === TokenType.LEFT_BRACE) this.#names.push(new Set())
    else if (token === TokenType.RIGHT_BRACE) this.#names.pop()
    const name = this.#lastString
    this.#lastString = token === TokenType.STRING ? (value as string) : undefined
    if (token !== TokenType.COLON || name === undefined) return
    const names = this.#names.at(-1)
    if (names?.has(name) === true) throw new DuplicateMemberError(duplicateText(name))
    names?.add(name)
  }

  #checkEncoding(chunk: Buffer): void {
    try {
      this.#utf8.decode(chunk, { stream: true })
    } catch {
      const valid = chunk.toString('utf8').split('\ufffd', 1)[0]!
      this.#count(chunk, Buffer.byteLength(valid))
      throw new InputError(`line ${this.#line}: invalid UTF-8; save the input as UTF-8`)
    }
  }

  /** Counts the lines that end in the first `length` bytes of the chunk. */
  #count(chunk: Buffer, length: number): void {
    for (let at = chunk.indexOf(NEWLINE); at !== -1 && at < length; at = chunk.indexOf(NEWLINE, at + 1)) {
      this.#line++
      this.#lineStart = this.#before + at + 1
    }
  }
}

const NEWLINE = 0x0a

/** Returns the offset of the first syntax error, or the length of the text if it is merely truncated. */
export function syntaxErrorOffset(text: Buffer): number {
  const parser = new JSONParser({ paths: [] })
  let token = 0
  parser.onToken = ({ offset }) => {
    token = offset
  }
  try {
    parser.write(text)
    return text.length
  } catch (error) {
    return offsetOf(error as Error, token)
  }
}

/** Tokenizer errors include a byte offset; parser errors refer to the last token. */
function offsetOf({ message }: Error, token: number): number {
  const byte = /absolute position "(\d+)"/.exec(message)?.[1]
  return byte === undefined ? token : Number(byte)
}

/** Matches a string (possibly truncated), a punctuation mark, or a literal. */
export const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"?|[{}[\]:,]|[^\s"{}[\]:,]+/g

/**
 * Yields the members of the object at the start of `text`, as source text: the quoted name and the first token of the
 * value. The text is not validated and may be truncated. Returns whether the object is closed.
 */
export function* membersOf(text: string): Generator<readonly [name: string, token: string], boolean> {
  let depth = 0
  let [name, previous] = ['', '']
  for (const [token] of text.matchAll(JSON_TOKEN)) {
    if (depth === 1 && token === ':') name = previous
    else if (depth === 1 && previous === ':') yield [name, token]
    if (token === '{' || token === '[') depth++
    else if ((token === '}' || token === ']') && --depth === 0) return true
    previous = token
  }
  return false
}

/** Matches after each member name that does not end in a backslash, and rarely elsewhere. */
const NAME_END = /(?<!\\)"\s*:/g

/** Returns the first duplicate member name in `text`, a valid JSON object with `distinct` different names. */
export function findDuplicateMember(text: string, distinct: number): string | undefined {
  // Counting the names is much faster than tokenizing, and rules out duplicates for almost every line of an export.
  return text.match(NAME_END)?.length === distinct ? undefined : repeatedMembers(text)[0]
}
