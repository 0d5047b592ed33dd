// Runs every code block of the README and docs/ in page order, and checks the output that the page shows.
// test/support/docs/page.ts lists the markers for blocks that run differently.
import { globSync } from 'tinyglobby'
import { expect, onTestFinished, test } from 'vitest'
import { handWrittenPart } from '../../../scripts/docs/markdown.ts'
import { Clone } from '../../support/docs/clone.ts'
import { blocksOf, readPage } from '../../support/docs/page.ts'
import { Reader } from '../../support/docs/reader.ts'
import { checkCommand } from '../../support/docs/static-checks.ts'
import type { ShellName } from '../../support/docs/terminal.ts'
import { programFor } from '../../support/programs.ts'
import { claimBlock } from '../../support/real-cluster.ts'

/** Marks a page that starts its own nodes. All other pages get the quick start cluster. */
const OWN_NODES = '<!-- starts its own nodes -->'
const PAGES = ['README.md', ...globSync(['docs/*.md', 'docs/*/*.md']).sort()]

async function openClone(withCluster: boolean, withStores = false): Promise<Clone> {
  const clone = new Clone((await claimBlock(withStores ? 3 : 1)) + 10)
  try {
    if (withCluster) await clone.startCluster()
    return clone
  } catch (error) {
    await clone.close()
    throw error
  }
}

async function problemsOf(page: string, clone: Clone, shell?: ShellName): Promise<string> {
  const reader = new Reader(clone, shell)
  try {
    await reader.follow(page)
  } finally {
    await reader.close()
  }
  return reader.problems.join('\n\n')
}

test.each(PAGES)('%s runs as documented', async (path) => {
  // Generated code blocks are signatures and fragments.
  const page = handWrittenPart(readPage(path))
  const runsCode = blocksOf(page).some(({ kind }) => ['command', 'terminal', 'program'].includes(kind))
  // Each store needs another hundred ports.
  const clone = await openClone(runsCode && !page.includes(OWN_NODES), page.includes('quorate store create'))
  onTestFinished(() => clone.close())
  expect(await problemsOf(page, clone)).toBe('')
})

test.for(['README.md', 'docs/guides/tutorial.md'])('%s also runs in zsh', async (path, context) => {
  programFor(context, 'zsh')
  const clone = await openClone(false)
  onTestFinished(() => clone.close())
  expect(await problemsOf(readPage(path), clone, 'zsh')).toBe('')
})

test('commands in the text use existing names and flags', () => {
  const wrong = PAGES.flatMap((path) => {
    const spans =
      readPage(path)
        .replaceAll(/^```[\s\S]*?^```/gm, '')
        .match(/`(?:quorate|npm) [^`]+`/g) ?? []
    return spans.flatMap((span) => checkCommand(span.slice(1, -1)).map((problem) => `${path}: ${problem}`))
  })
  expect(wrong).toEqual([])
})

const block = (language: string, text: string, marker = ''): string => `${marker}\n\`\`\`${language}\n${text}\n\`\`\`\n`

test('a block that does not behave as documented is reported for its page', async () => {
  const clone = await openClone(false)
  onTestFinished(() => clone.close())
  const reader = new Reader(clone)
  onTestFinished(() => reader.close())
  await reader.follow(
    [
      block('sh', 'echo one\nls /nowhere\necho two'),
      block('sh', 'false\necho error: three; false') + block('text', 'error: three\nfour'),
      block('ts', 'const five: string = 5'),
      block('ts', "import 'quorate/client'\nconsole.log(6) // 7"),
      block('sh', 'quorate put a b --ttk 5s\nnpm run nothing', '<!-- not run: it is a trial -->'),
    ].join('\n'),
  )
  const [first, ...others] = reader.problems
  expect(first).toMatch(/^line 4: the command fails/)
  expect(others.map((problem) => problem.split('; printed')[0])).toEqual([
    'line 10: the command fails',
    'line 16: "four" is not printed',
    'line 21: the program fails',
    'line 27: "7" is not printed',
    'line 32: quorate put has no --ttk',
    'line 32: package.json has no script nothing',
  ])
  await expect(reader.follow(block('yaml', 'a: b'))).rejects.toThrow('nothing that a test can run')
})
