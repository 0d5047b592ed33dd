// Maps stack traces of the bundled program to source locations. The --enable-source-maps flag of Node.js would read all
// maps at every start; this module reads a map only when a trace first needs it.
import { readFileSync } from 'node:fs'
import { SourceMap } from 'node:module'
import { fileURLToPath } from 'node:url'

export interface SourceLine {
  /** Relative to the project root. */
  readonly path: string
  readonly line: number
  readonly column: number
}

const maps = new Map<string, SourceMap | undefined>()

function mapOf(file: string): SourceMap | undefined {
  if (maps.has(file)) return maps.get(file)
  // Prevent recursion: an error while reading the map needs a stack trace too.
  maps.set(file, undefined)
  try {
    const path = file.startsWith('file:') ? fileURLToPath(file) : file
    maps.set(file, new SourceMap(JSON.parse(readFileSync(`${path}.map`, 'utf8')) as never))
  } catch {
    // Without a map, the trace shows the compiled location.
  }
  return maps.get(file)
}

/** Maps a 1-based line and column in a compiled file to its source. Returns undefined if there is no map. */
export function sourceOf(file: string, line: number, column: number): SourceLine | undefined {
  const found = mapOf(file)?.findEntry(line - 1, column - 1)
  if (found === undefined || !('originalSource' in found)) return undefined
  const { originalSource, originalLine, originalColumn } = found
  return { path: originalSource.replace(/^(?:\.\.\/)+/, ''), line: originalLine + 1, column: originalColumn + 1 }
}

function describe(frame: NodeJS.CallSite): string {
  const [file, line, column] = [frame.getFileName(), frame.getLineNumber(), frame.getColumnNumber()]
  // oxlint-disable-next-line typescript/no-base-to-string -- V8 describes the frame
  const text = String(frame)
  if (file == null || line === null || column === null) return text
  const source = sourceOf(file, line, column)
  return source === undefined
    ? text
    : text.replace(`${file}:${line}:${column}`, () => `${source.path}:${source.line}:${source.column}`)
}

/** Applies source maps to all later stack traces in this process. */
export function enableSourceMaps(): void {
  Error.prepareStackTrace = (error, frames) =>
    [Error.prototype.toString.call(error), ...frames.map((frame) => `    at ${describe(frame)}`)].join('\n')
}
