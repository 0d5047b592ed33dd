// .ci/run installs every program that a test starts, so that a fresh machine runs the same tests.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { find } from '../support/selection.ts'

/** Node.js, and the packages that every Debian system has. */
const PRESENT = 'node sh bash mkfifo rm sync mount umount nsenter prlimit script unshare'.split(' ')
const USE = /\b(?:(?:spawn|execFile)(?:Sync)?\)?\(|(?:programFor|skipUnlessPermitted)\(context,)\s*'([\w-]+)'/g

test('scripts/ci/install-programs.sh names every other program', () => {
  const installer = readFileSync('scripts/ci/install-programs.sh', 'utf8')
  const used = find(['test/**/*.ts']).flatMap((file) =>
    Array.from(readFileSync(file, 'utf8').matchAll(USE), ([, name]) => name),
  )
  const isInstalled = (name) => new RegExp(`[ (]${name}=|from_\\w+ ${name} `).test(installer)
  expect(used).toContain('cc')
  expect(used.filter((name) => !PRESENT.includes(name) && !isInstalled(name))).toEqual([])
})

test('a test file finds every other program with programFor before it starts it', () => {
  const unguarded = find(['test/**/*.test.ts']).flatMap((file) => {
    const text = readFileSync(file, 'utf8')
    return Array.from(text.matchAll(USE), ([, name]) => name)
      .filter((name) => !PRESENT.includes(name) && !text.includes(`(context, '${name}'`))
      .map((name) => `${file}: ${name}`)
  })
  expect(unguarded).toEqual([])
})
