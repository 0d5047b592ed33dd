// The code blocks of a page of the manual, with what the test has to know of each: how it is run, or why it cannot be.
// A comment directly above a block says what is not as usual:
//   <!-- keeps running -->       a terminal of its own, until the end of the page
//   <!-- file: NAME -->          the reader saves it under this name
//   <!-- not run: REASON -->     only the names of commands, flags and files in it are checked
import { readFileSync } from 'node:fs'
import { posix } from 'node:path'

export type BlockKind = 'command' | 'terminal' | 'program' | 'output' | 'file' | 'unrun'

export interface Block {
  readonly kind: BlockKind
  readonly text: string
  /** Of the first line of its text, in the page. */
  readonly line: number
  readonly language: string
  /** The name of a file, or the reason for not running it. */
  readonly note: string
}

/** What a page says that is printed, with its line. `…` stands for any text. */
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

/** As GitHub names the heading in an address. */
const anchorOf = (heading: string): string =>
  heading
    .toLowerCase()
    .replaceAll(/[^\w\s-]/g, '')
    .replaceAll(' ', '-')

/** Where a link on a page leads: to a section with all below it, or to a whole page. Empty when there is no such section. */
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
  return [...page.matchAll(BLOCK)].map((match) => {
    const [all, marker = '', language = '', text = ''] = match
    const line = page.slice(0, match.index + all.indexOf('```')).split('\n').length + 1
    const [, key = '', note = ''] = /^(keeps running|file|not run)(?:: (.+))?$/.exec(marker) ?? []
    const kind = kindOf(key, note, language)
    if (kind === undefined || (marker !== '' && key === ''))
      throw new Error(
        `line ${line}: a block of "${language}" with the marker "${marker}" is nothing that a test can run`,
      )
    return { kind, text, line, language, note }
  })
}

function kindOf(key: string, note: string, language: string): BlockKind | undefined {
  if (key === 'not run') return note === '' ? undefined : 'unrun'
  if (key === 'file') return note === '' ? undefined : 'file'
  if (key === 'keeps running') return language === 'sh' ? 'terminal' : undefined
  return KIND_OF_LANGUAGE[language]
}

/** In shell blocks what stands behind `# -> `; in programs the comment behind `console.log(…)`; else all of it. */
export function expectedOutputOf({ kind, text, line }: Block): readonly ExpectedOutput[] {
  if (kind === 'output') return [{ text, line }]
  const pattern = kind === 'program' ? /^.*\bconsole\.log\(.*\) \/\/ (.+)$/ : /^.*# -> (.+)$/
  return text.split('\n').flatMap((row, at) => {
    const response = pattern.exec(row)?.[1]
    return response === undefined ? [] : [{ text: response, line: line + at }]
  })
}

/**
 * Where an answer ends in what was printed, looked for from an offset on; undefined when it is not there. White space is one blank,
 * because the columns of a table follow their contents.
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
