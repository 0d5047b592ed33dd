// Flattens the JSON of `import --nested`, so that `settings` reads the same object back:
//
//   {"mail": {"host": "a", "ports": [25, 587], "version": "1.10"}}
//
//   mail/host      a
//   mail/ports     [25,587]
//   mail/version   "1.10"
//
// With `--keep-object mail`, the key `mail` holds the whole object instead.
import { jsonIn } from '../../client/settings/setting-values.ts'
import { isObject, type JsonObject } from '../../lib/objects.ts'
import { InputError } from './import-entry.ts'
import { JSON_TOKEN } from './import-json.ts'
import type { ObjectContent } from './import-object.ts'

/** `text` must be a valid JSON object. Parsing it would change 1.10 or a 64-bit ID. */
export function flatten(text: string, kept: readonly string[] = []): ObjectContent {
  if (kept.length > 0) checkPaths(JSON.parse(text) as JsonObject, kept)
  const members = new Map<string, string>()
  const [split, quoted] = [new Set<string>(), new Set<string>()]
  const prefixes: string[] = []
  const tokens = text.matchAll(JSON_TOKEN)
  let [key, previous] = ['', '']
  const add = (value: string): void => {
    if (members.has(key)) throw new InputError(`two members would both become the key ${JSON.stringify(key)}`)
    members.set(key, value)
  }
  for (const [token] of tokens) {
    if (token === ':') key = prefixes.at(-1)! + (JSON.parse(previous) as string)
    else if (prefixes.length === 0) prefixes.push('')
    else if (token === '[' || (token === '{' && kept.includes(key))) add(restOfValue(token, tokens))
    else if (token === '{') prefixes.push(`${key}/`)
    else if (token === '}') {
      const path = prefixes.pop()!.slice(0, -1)
      if (prefixes.length === 0) break
      // If the last key is the object's own, it has no members.
      if (key === path) add('{}')
      else split.add(path)
    } else if (previous === ':' && token.startsWith('"')) {
      const string = JSON.parse(token) as string
      if (needsQuotes(string)) quoted.add(key)
      add(quoted.has(key) ? JSON.stringify(string) : string)
    } else if (previous === ':') add(token)
    previous = token
  }
  return { members, flattening: { split: [...split], quoted: [...quoted] } }
}

function checkPaths(json: JsonObject, kept: readonly string[]): void {
  const missing = kept.find((path) => !hasObject(json, path))
  if (missing !== undefined)
    throw new InputError(
      `--keep-object ${JSON.stringify(missing)} names no object; give its path in the file, such as mail/limits, without --to-prefix`,
    )
}

/** A member's name may itself contain slashes. */
const hasObject = (json: JsonObject, path: string): boolean =>
  Object.entries(json).some(([name, member]) => {
    if (!isObject(member)) return false
    return path === name || (path.startsWith(`${name}/`) && hasObject(member, path.slice(name.length + 1)))
  })

/** Reads an array or an object. Omits whitespace, so that reformatting the file changes no value. */
function restOfValue(opening: string, tokens: Iterator<RegExpMatchArray, undefined>): string {
  let text = opening
  for (let depth = 1; depth > 0;) {
    const [token] = tokens.next().value!
    if (token === '[' || token === '{') depth++
    else if (token === ']' || token === '}') depth--
    text += token
  }
  return text
}

/** `settings` first tries to parse a value as JSON, and ignores a byte-order mark and a final newline. */
const needsQuotes = (text: string): boolean => jsonIn(text) !== undefined || /^\ufeff|\n$/.test(text)
