// Checks that relative links and paths in Markdown files refer to existing files.
import { posix } from 'node:path'
import { lineAt, type Violation } from './source.ts'

export interface Page {
  readonly path: string
  readonly text: string
}

/** `exists` takes a path relative to the project root. */
export function checkLinks(pages: readonly Page[], exists: (path: string) => boolean): Violation[] {
  return pages.flatMap(({ path, text }) => {
    const prose = withoutCode(text)
    return [...prose.matchAll(/\]\(<?([^()\s>]+)>?(?:\s+"[^"]*")?\)|^\[[^\]]+\]:\s*(\S+)/gm)].flatMap((match) => {
      const link = match[1] ?? match[2]!
      if (/^(?:[a-z][a-z+.-]*:|#|\/\/)/i.test(link)) return []
      const target = posix.normalize(posix.join(posix.dirname(path), decodeURI(link.replace(/[#?].*$/, ''))))
      if (!target.startsWith('..') && exists(target)) return []
      return [{ path, line: lineAt(text, match.index), rule: 'broken link', detail: link }]
    })
  })
}

/** Blanks code blocks and spans, whose links are only examples. */
export function withoutCode(text: string): string {
  return text.replaceAll(/^```[\s\S]*?^```|`[^`\n]*`/gm, (code) => code.replaceAll(/[^\n]/g, ' '))
}

/**
 * Checks code spans that name a source file or a path below src, test, scripts or docs. A partial path must match the
 * end of a file's path.
 */
export function checkPathsInCode(pages: readonly Page[], files: readonly string[]): Violation[] {
  const listing = files.map((file) => `/${file}/\n`).join('')
  return pages.flatMap(({ path, text }) => {
    const fences = text.match(/^```[\s\S]*?^```/gm)?.join('\n') ?? ''
    const isForUsers = /^(?:docs\/(?!internals)|README|CHANGELOG)/.test(path)
    return [...text.matchAll(/`([\w.@/-]+)`/g)].flatMap((match) => {
      const span = match[1]!.replace(/^(?:\.\.?\/)+|\/$/g, '')
      const isRooted = /^(?:src|test|scripts|docs)\//.test(span)
      // The manual names files of the reader's own project, too.
      const isSource = !isForUsers && /^(?!dist\/)[\w/-]+(?:\.test)?\.(?:ts|mjs|sh|md)$/.test(span)
      if (!(isRooted || isSource) || listing.includes(`/${span}/`) || fences.includes(match[0])) return []
      return [{ path, line: lineAt(text, match.index), rule: 'missing path', detail: match[1]! }]
    })
  })
}
