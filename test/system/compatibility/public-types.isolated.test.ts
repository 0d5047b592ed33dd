// Compiles programs for the last release against the declarations in dist/. The programs are derived from that
// release's own declarations (test/support/released-types/program.ts), so they cover every export.
import { cp, mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { globSync } from 'tinyglobby'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { deriveProgram } from '../../support/released-types/program.ts'
import { LAST_RELEASE, ROOT, run, unpackTypes } from '../../support/releases.ts'

const compilerOptions = {
  noEmit: true,
  strict: true,
  exactOptionalPropertyTypes: true,
  skipLibCheck: false,
  target: 'es2022',
  lib: ['es2023', 'esnext.disposable'],
  module: 'nodenext',
  types: ['node'],
}

let folder: string
let program: string
const installed = (...path: string[]): string => join(folder, 'node_modules', 'quorate', ...path)

beforeAll(async () => {
  // The project is a subdirectory, so that both it and the installed package find this checkout's dependencies.
  const parent = await mkdtemp(join(tmpdir(), 'quorate-types-'))
  await symlink(join(ROOT, 'node_modules'), join(parent, 'node_modules'))
  await mkdir((folder = join(parent, 'project')))
  for (const file of globSync(['package.json', 'dist/**/*.d.{ts,cts}'], { cwd: ROOT }))
    await cp(join(ROOT, file), installed(file))
  program = deriveProgram(await unpackTypes(LAST_RELEASE, folder))
})
afterAll(() => rm(join(folder, '..'), { recursive: true, force: true }))

/** Returns the compiler's errors. One in the program starts with the name of its check instead of a line number. */
async function compile(file: 'program.mts' | 'program.cts', text = program): Promise<string> {
  await writeFile(join(folder, file), text)
  await writeFile(join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions, files: [file] }))
  const args = [join(ROOT, 'node_modules', 'typescript', 'bin', 'tsc'), '--pretty', 'false']
  const errors = await run(process.execPath, args, { cwd: folder, maxBuffer: Infinity }).then(
    () => '',
    (error) => error.stdout || String(error),
  )
  const lines = text.split('\n')
  return errors
    .replaceAll(/^program\.[cm]ts\((\d+),\d+\)/gm, (_, line) => lines[line - 1].split(' ', 2)[1])
    .replaceAll(`${folder}/`, '')
}

test.each(['program.mts', 'program.cts'] as const)(`a %s for release ${LAST_RELEASE} compiles`, async (file) => {
  expect(await compile(file), 'keep what was released, and make a new option optional').toBe('')
})

test.each([
  ['purge', 'PurgeResult', 'complete'],
  ['purge', 'PurgeResult', 'previousCopies?'],
  ['stores', 'AdminToken', 'token'],
])('in %s.d.ts, %s restates the field %s with its comment, for editors', async (file, name, field) => {
  const text = await readFile(installed(`dist/api/json/${file}.d.ts`), 'utf8')
  const [body] = text.split(`interface ${name} `)[1].split('\n}')
  expect(body).toContain(`*/\n    readonly ${field}: `)
})

/** Compiles the program with a change to the installed declaration that starts with `head`. */
async function compileWith(head: string, pattern: RegExp, replacement: string): Promise<string> {
  for (const file of globSync('dist/{client,server/embed,testing}/**/*.d.ts', { cwd: installed(), absolute: true })) {
    const original = await readFile(file, 'utf8')
    const start = original.indexOf(head)
    if (start === -1) continue
    expect(original.slice(start)).toMatch(pattern)
    await writeFile(file, original.slice(0, start) + original.slice(start).replace(pattern, replacement))
    const errors = await compile('program.mts')
    await writeFile(file, original)
    return errors
  }
  throw new Error(`no declaration starts with ${head}`)
}

const BODY = /\{\n/

test.each([
  ['a required option', 'interface TestClusterOptions ', BODY, '{ added: 1\n', 'use$quorate_testing$testCluster:'],
  ['a removed option', 'interface LockOptions ', /readonly owner\?.*/, '', 'members$quorate$LockOptions:'],
  ['a narrower parameter', 'class Mirror ', /has\(key: Key/, 'has(key: string', 'use$quorate$Mirror:'],
])('%s is detected', async (_, head, pattern, replacement, error) => {
  expect(await compileWith(head, pattern, replacement)).toContain(error)
})

test.each([
  ['a method of a class with private members', 'class Client ', '{ added(): void\n'],
  ['an optional member', 'interface LockOptions ', '{ added?: 1\n'],
  ['a required field of a result', 'interface MirrorChange ', '{ added: 1\n'],
])('%s may be added', async (_, head, replacement) => {
  expect(await compileWith(head, BODY, replacement)).toBe('')
})
