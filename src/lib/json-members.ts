// Detects what JSON.parse hides: the nesting depth of a document, and duplicate object members, of which the parser
// keeps only the last.

export interface JsonScan {
  /** The number of object members in the source text, including duplicates. */
  readonly members: number
  /** The maximum nesting depth of objects and arrays. */
  readonly depth: number
}

/** Scans JSON text without validating it. Members are counted by the colons outside of strings. */
export function scanJson(text: string): JsonScan {
  let members = 0
  let deepest = 0
  let depth = 0
  let isString = false
  for (let i = 0; i < text.length; i++) {
    const character = text[i]
    if (isString) {
      if (character === '\\') i++
      else if (character === '"') isString = false
    } else if (character === '"') isString = true
    else if (character === ':') members++
    else if (character === '{' || character === '[') {
      depth++
      if (depth > deepest) deepest = depth
    } else if (character === '}' || character === ']') depth--
  }
  return { members, depth: deepest }
}

/**
 * Counts the members of all objects in a parsed document. The function is recursive, so check the document's depth
 * first.
 */
export function countMembers(document: unknown): number {
  if (typeof document !== 'object' || document === null) return 0
  const values: unknown[] = Object.values(document)
  const own = Array.isArray(document) ? 0 : values.length
  return values.reduce<number>((sum, value) => sum + countMembers(value), own)
}

/** Returns the names that occur more than once in the same object, at any depth. `text` must be valid JSON. */
export function repeatedMembers(text: string): string[] {
  const repeated = new Set<string>()
  const objects: Set<string>[] = []
  let previous = ''
  for (const [token] of text.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"|[{}:]/g)) {
    if (token === '{') objects.push(new Set())
    else if (token === '}') objects.pop()
    else if (token === ':') {
      const [name, names] = [JSON.parse(previous) as string, objects.at(-1)!]
      if (names.has(name)) repeated.add(name)
      names.add(name)
    }
    previous = token
  }
  return [...repeated]
}
