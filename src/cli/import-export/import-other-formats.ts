// Recognizes configuration files that `import` does not read, so that its error can name their format.

export const SUPPORTED_FORMATS =
  'import reads only JSON: an export from Quorate, etcd or Consul, a flat object such as {"app/port": 8080}, a nested one with --nested, or entries with "key" and "value"'

/** Each pattern matches the first line that is neither empty nor a comment. None matches the start of valid input. */
const FORMATS = [
  ['a .env file', /^(?:export\s+)?[A-Za-z_][\w.-]*\s*=/],
  ['YAML', /^(?:---|%YAML\s|-\s|(?:"[^"]*"|'[^']*'|[^\s"'{[][^\t=]*?):(?:\s|$))/],
  ['an INI or TOML file', /^\[{1,2}[A-Za-z_][\w. -]*\]{1,2}$/],
] as const

/** Returns undefined until `head` contains a complete line other than a comment, unless `isComplete` is set. */
export function firstStatement(head: string, isComplete: boolean): string | undefined {
  const lines = head.split(/[\r\n]/).map((line) => line.trim())
  return lines.slice(0, isComplete ? undefined : -1).find((line) => line !== '' && !/^[#;]/.test(line))
}

export const otherFormatOf = (statement: string): string | undefined =>
  FORMATS.find(([, pattern]) => pattern.test(statement))?.[0]
