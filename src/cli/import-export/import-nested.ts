// Flattens the JSON of `import --nested`, so that `settings` reads the same object back:
//
//   {"mail": {"host": "a", "ports": [25, 587], "version": "1.10"}}
//
//   mail/host      a
//   mail/ports     [25,587]
//   mail/version   "1.10"
import { jsonIn } from '../../client/settings/setting-values.ts'
import { InputError } from './import-entry.ts'
import { JSON_TOKEN } from './import-json.ts'

/** Maps each key to its value. `text` must be a valid JSON object. Parsing it would change 1.10 or a 64-bit ID. */
export function flatten(text: string): Map<string, string> {
  const values = new Map<string, string>()
  const prefixes: string[] = []
  const tokens = text.matchAll(JSON_TOKEN)
  let [key, previous] = ['', '']
  const add = (value: string): void => {
    if (values.has(key)) throw new InputError(`two members would both become the key ${JSON.stringify(key)}`)
    values.set(key, value)
  }
  for (const [token] of tokens) {
    if (token === ':') key = prefixes.at(-1)! + (JSON.parse(previous) as string)
    else if (token === '{') prefixes.push(prefixes.length === 0 ? '' : `${key}/`)
    else if (token === '}') {
      prefixes.pop()
      if (previous === '{' && prefixes.length > 0) add('{}')
    } else if (token === '[') add(restOfArray(tokens))
    else if (previous === ':') add(token.startsWith('"') ? storedString(JSON.parse(token) as string) : token)
    previous = token
  }
  return values
}

/** Omits whitespace, so that reformatting the file changes no value. */
function restOfArray(tokens: Iterator<RegExpMatchArray, undefined>): string {
  let text = '['
  for (let depth = 1; depth > 0;) {
    const [token] = tokens.next().value!
    if (token === '[') depth++
    else if (token === ']') depth--
    text += token
  }
  return text
}

/** `settings` first tries to parse a value as JSON, and ignores a byte-order mark and a final newline. */
const storedString = (text: string): string =>
  jsonIn(text) !== undefined || /^\ufeff|\n$/.test(text) ? JSON.stringify(text) : text
