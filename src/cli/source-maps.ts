// Maps stack traces of the bundled program to source locations. The --enable-source-maps flag of Node.js would read all
// maps at every start; this module reads a map only when a trace first needs it. It decodes the map itself,
// because `SourceMap` of Node.js keeps an array for each of the bundle's several hundred thousand segments.
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

export interface SourceLine {
  /** Relative to the project root. */
  readonly path: string
  readonly line: number
  readonly column: number
}

/** A column of the compiled line, and the source, line and column that it maps to. All are zero-based. */
type Segment = [compiledColumn: number, source: number, line: number, column: number]

interface SourceMap {
  readonly sources: readonly string[]
  /** The encoded segments of each compiled line. */
  readonly lines: readonly string[]
  readonly bases: readonly Segment[]
}

const BASE64 = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/'

/**
 * Returns the last segment of a line that starts at or before `column`. Each field is a difference from the previous
 * segment, in groups of five bits. A sixth bit announces another group, and the lowest bit of the number is its sign.
 */
function segmentAt(encoded: string, previous: Segment, column: number): Segment {
  const segment: Segment = [0, previous[1], previous[2], previous[3]]
  for (let at = 0, field = 0, bits = 0, shift = 0; at < encoded.length; at++) {
    if (encoded[at] === ',') {
      field = 0
      continue
    }
    const digit = BASE64.indexOf(encoded[at]!)
    bits |= (digit & 31) << shift
    shift += 5
    if (digit >= 32) continue
    const difference = bits & 1 ? -(bits >> 1) : bits >> 1
    if (field === 0 && segment[0] + difference > column) break
    if (field < segment.length) segment[field++]! += difference
    bits = shift = 0
  }
  return segment
}

/**
 * Returns the segment to which each line's first one is relative. That would block a node for over 100 ms, so the build
 * stores the result in the CLI's map, as `x_bases`.
 */
export function basesOf(mappings: string): Segment[] {
  const bases: Segment[] = [[0, 0, 0, 0]]
  for (const encoded of mappings.split(';')) bases.push(segmentAt(encoded, bases.at(-1)!, Infinity))
  return bases
}

function parseMap(json: string): SourceMap {
  const map = JSON.parse(json) as { sources: string[]; mappings: string; x_bases?: Segment[] }
  return { sources: map.sources, lines: map.mappings.split(';'), bases: map.x_bases ?? basesOf(map.mappings) }
}

const maps = new Map<string, SourceMap | undefined>()

function mapOf(file: string): SourceMap | undefined {
  if (maps.has(file)) return maps.get(file)
  // Prevent recursion: an error while reading the map needs a stack trace too.
  maps.set(file, undefined)
  try {
    const path = file.startsWith('file:') ? fileURLToPath(file) : file
    maps.set(file, parseMap(readFileSync(`${path}.map`, 'utf8')))
  } catch {
    // Without a map, the trace shows the compiled location.
  }
  return maps.get(file)
}

/** Maps a 1-based line and column in a compiled file to its source. Returns undefined if there is no map. */
export function sourceOf(file: string, line: number, column: number): SourceLine | undefined {
  const map = mapOf(file)
  const compiled = map?.lines[line - 1]
  if (map === undefined || compiled === undefined) return undefined
  const [, source, sourceLine, sourceColumn] = segmentAt(compiled, map.bases[line - 1]!, column - 1)
  const path = map.sources[source]?.replace(/^(?:\.\.\/)+/, '')
  return path === undefined ? undefined : { path, line: sourceLine + 1, column: sourceColumn + 1 }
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

/** The functions of Node.js that create the error for a write to a closed socket. */
const FAILED_WRITE = /^(?:afterWriteDispatched|writeAfterFIN)$/

/**
 * Node.js formats the trace of every stream error, and the first mapped trace takes about 30 ms. That would slow every
 * command, because undici closes its connections with an error, and a failover, because writes to the dead leader fail.
 */
export const isRoutine = (error: NodeJS.ErrnoException, frames: readonly NodeJS.CallSite[]): boolean =>
  error.code === 'UND_ERR_DESTROYED' || frames.some((frame) => FAILED_WRITE.test(frame.getFunctionName() ?? ''))

/** Applies source maps to all later stack traces in this process. */
export function enableSourceMaps(): void {
  Error.prepareStackTrace = (error, frames) => {
    const lines = frames.map(isRoutine(error, frames) ? String : describe)
    return [Error.prototype.toString.call(error), ...lines].join('\n    at ')
  }
}
