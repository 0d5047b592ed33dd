// Formats the change of a key in the style of `git diff`, for text and JSON values.
import { isUtf8 } from 'node:buffer'
import { styleText } from 'node:util'
import type { Difference, Entry } from '../../client/index.ts'
import type { DataIo } from '../shared/data-io.ts'
import { comparable } from '../../ui/model/json-text.ts'
import { printable, displayBytes } from '../shared/output.ts'
import { diffParts } from './line-diff.ts'
import { localTime } from './point-in-time.ts'

/** A value that is yet to be written has no metadata. */
type Version = Entry | Pick<Entry, 'value' | 'contentType'>

export interface ShownDifference extends Omit<Difference, 'after'> {
  readonly after: Version | undefined
}

type Paint = (style: 'bold' | 'red' | 'green', text: string) => string

/** Uses color on a terminal, unless NO_COLOR is set. */
export const paintFor = ({ stdout }: DataIo): Paint =>
  stdout.isTTY === true && (process.env['NO_COLOR'] ?? '') === '' ? styleText : (_style, text) => text

export function differenceText({ key, before, after }: ShownDifference, paint: Paint): string {
  const name = displayBytes(key)
  const lines = [
    paint('bold', `--- ${name}  ${before === undefined ? 'absent' : metadataText(before)}`),
    paint(
      'bold',
      `+++ ${name}  ${after === undefined ? 'absent' : 'revision' in after ? metadataText(after) : 'imported'}`,
    ),
  ]
  if (before !== undefined && after !== undefined && before.contentType !== after.contentType)
    lines.push(`content type: ${printable(before.contentType)} -> ${printable(after.contentType)}`)
  lines.push(...valueLines(before, after, paint))
  return `${lines.join('\n')}\n`
}

const metadataText = ({ revision, modifiedAt, modifiedBy, note }: Entry): string =>
  [`r${revision}`, modifiedAt && localTime(modifiedAt), modifiedBy, note]
    .flatMap((part) => (part === undefined ? [] : [printable(part)]))
    .join('  ')

function valueLines(before: Entry | undefined, after: Version | undefined, paint: Paint): readonly string[] {
  const removed = (line: string): string => paint('red', `-${shownLine(line)}`)
  const added = (line: string): string => paint('green', `+${shownLine(line)}`)
  if ([before, after].some((entry) => entry !== undefined && !isUtf8(entry.value)))
    return [`binary: ${before?.value.length ?? 0} bytes -> ${after?.value.length ?? 0} bytes`]
  const [was, is] = comparable(before?.text() ?? '', Buffer.from(after?.value ?? []).toString())
  // An absent key has no lines, whereas an empty value has one empty line.
  if (before === undefined) return is.split('\n').map(added)
  if (after === undefined) return was.split('\n').map(removed)
  const shown = (line: string): string =>
    line[0] === ' ' ? shownLine(line) : (line[0] === '-' ? removed : added)(line.slice(1))
  const parts = diffParts(was, is).map((part) => part.map(shown))
  return parts.flatMap((part, at) => (at === 0 ? part : ['...'].concat(part)))
}

const shownLine = (line: string): string => line.split('\t').map(printable).join('\t')
