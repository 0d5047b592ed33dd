// Parses the code blocks of a manual page, and how each one is run. A comment directly above a block overrides the
// default:
//
//   <!-- keeps running -->       runs in its own terminal until the end of the page
//   <!-- file: NAME -->          is saved under this name
//   <!-- not run: REASON -->     only its command, flag and file names are checked
//
// If a block that is not run can overwrite or delete keys, test it in test/system/cluster/docs-data-loss.test.ts.
//
// A text block directly below a shell block is its result. Its lines must be printed in that order, and other lines may
// come between them. The last command may fail if the result shows an error.
import { readFileSync } from 'node:fs'
import { posix } from 'node:path'
import { anchorOf } from '../../../scripts/docs/markdown.ts'

export type BlockKind = 'command' | 'terminal' | 'program' | 'output' | 'file' | 'unrun'

export interface Block {
  readonly kind: BlockKind
  readonly text: string
  /** The line number of the block's first line in the page. */
  readonly line: number
  readonly language: string
  /** The name of a file, or the reason for not running it. */
  readonly note: string
  /** The lines of a shell block's result. */
  readonly result?: readonly ExpectedOutput[]
}

/** Output that the page shows, with its line number. `…` matches any text. */
export interface ExpectedOutput {
  readonly text: string
  readonly line: number
}

const BLOCK = /(?:^<!-- (.+) -->\n)?^```(.*)\n([\s\S]*?)^```$/gm
const KIND_OF_LANGUAGE: Readonly<Record<string, BlockKind>> = {
  sh: 'command',
  js: 'program',
  ts: 'program',
  json: 'output',
  text: 'output',
}

export const readPage = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8')

/**
 * Returns the target of a link: a section with its subsections, or a whole page. Empty if the section does not exist.
 */
export function sectionOf(from: string, link: string): string {
  const [path = '', anchor] = link.split('#')
  const page = readPage(path === '' ? from : posix.join(posix.dirname(from), path))
  if (anchor === undefined) return page
  const headings = [...page.matchAll(/^(#+) (.+)$/gm)]
  const at = headings.findIndex(([, , heading]) => anchorOf(heading!) === anchor)
  if (at === -1) return ''
  const end = headings.slice(at + 1).find(([, level]) => level!.length <= headings[at]![1]!.length)
  return page.slice(headings[at]!.index, end?.index)
}

export function blocksOf(page: string): readonly Block[] {
  const blocks: Block[] = []
  for (const match of page.matchAll(BLOCK)) {
    const [all, marker = '', language = '', text = ''] = match
    const line = page.slice(0, match.index + all.indexOf('```')).split('\n').length + 1
    const [, key = '', note = ''] = /^(keeps running|file|not run)(?:: (.+))?$/.exec(marker) ?? []
    const kind = kindOf(key, note, language)
    if (kind === undefined || (marker !== '' && key === ''))
      throw new Error(
        `line ${line}: a block of "${language}" with the marker "${marker}" is nothing that a test can run`,
      )
    const isResult = kind === 'output' && blocks.at(-1)?.kind === 'command' && page.endsWith('```\n\n', match.index)
    blocks.push(isResult ? { ...blocks.pop()!, result: linesOf(text, line) } : { kind, text, line, language, note })
  }
  return blocks
}

/** Returns the only block of a page, such as `guides/http`, that is marked as not run and contains `part`. */
export function unrunBlock(page: string, part: string): string {
  const found = blocksOf(readPage(`docs/${page}.md`)).filter(
    ({ kind, text }) => kind === 'unrun' && text.includes(part),
  )
  if (found.length !== 1) throw new Error(`${page}.md has ${found.length} blocks with "${part}" that are not run`)
  return found[0]!.text
}

const linesOf = (text: string, first: number): readonly ExpectedOutput[] =>
  text
    .trimEnd()
    .split('\n')
    .map((row, at) => ({ text: row, line: first + at }))

function kindOf(key: string, note: string, language: string): BlockKind | undefined {
  if (key === 'not run') return note === '' ? undefined : 'unrun'
  if (key === 'file') return note === '' ? undefined : 'file'
  if (key === 'keeps running') return language === 'sh' ? 'terminal' : undefined
  return KIND_OF_LANGUAGE[language]
}

/** The expected output is the whole text of an output block, or the comments after `console.log(…)` in a program. */
export function expectedOutputOf({ kind, text, line }: Block): readonly ExpectedOutput[] {
  if (kind === 'output') return [{ text, line }]
  return text.split('\n').flatMap((row, at) => {
    const response = /^.*\bconsole\.log\(.*\) \/\/ (.+)$/.exec(row)?.[1]
    return response === undefined ? [] : [{ text: response, line: line + at }]
  })
}

/**
 * Searches the output from an offset, and returns the end of the match or undefined. Whitespace is collapsed, because
 * table column widths depend on their content.
 */
export function findOutput(printed: string, { text }: ExpectedOutput, from: number): number | undefined {
  const parts = text.trim().split('…')
  const pattern = parts
    .map((part) =>
      part
        .split(/\s+/)
        .map(RegExp_escape)
        .join(String.raw`\s+`),
    )
    .join(String.raw`[\s\S]*?`)
  const found = new RegExp(pattern, 'g')
  found.lastIndex = from
  return found.exec(printed) === null ? undefined : found.lastIndex
}

const RegExp_escape = (text: string): string => text.replaceAll(/[\\^$.*+?()[\]{}|/]/g, String.raw`\$&`)
