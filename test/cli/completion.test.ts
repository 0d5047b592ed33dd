// Tests completion of commands, flags and values, and that completion never executes the line or opens its files.
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { afterAll, beforeEach, describe, expect, it } from 'vitest'
import { candidates } from '../../src/cli/completion/candidates.ts'
import { SCRIPTS } from '../../src/cli/completion/scripts.ts'
import { shellQuote } from '../../src/platform/shell.ts'
import { buildProgram } from '../../src/cli/main.ts'
import { commandLine } from './process-harness.ts'
import { programFor } from '../support/programs.ts'

const complete = (...words) => candidates(buildProgram(), words).map(({ word }) => word)

describe('candidates', () => {
  it.each([
    [['pu'], ['put', 'purge']],
    [['member', 'pro'], ['promote']],
    [['help', 'mem'], ['member']],
    [
      ['put', 'key', 'value', '--if-'],
      ['--if-revision', '--if-absent', '--if-exists'],
    ],
    [
      ['get', '--consistency', ''],
      ['linearizable', 'stale'],
    ],
    [['get', '--consistency=s'], ['--consistency=stale']],
    [['auth', 'mode', 'enf'], ['enforce']],
    // Neither a flag's value nor a key is a command.
    [['get', 'help', 'p'], []],
    [['get', '--prefix', 'put', '--keys'], ['--keys-only']],
    // Arguments after `--` belong to another program.
    [['lock', 'name', '--', 'make', '--w'], []],
  ])('for %j', (words, expected) => {
    expect(complete(...words)).toEqual(expected)
  })

  it('are unaffected by bash splitting words at = and :', () => {
    expect(complete('get', '--consistency', '=', 's')).toEqual(['--consistency=stale'])
    expect(complete('auth', 'mode', '--endpoints', 'http', ':', '//a', ':', '7700', 'enf')).toEqual(['enforce'])
    expect(complete('get', '--prefix', 'user', ':', '--keys')).toEqual(['--keys-only'])
  })

  it('have descriptions', () => {
    expect(candidates(buildProgram(), ['put'])).toEqual([{ word: 'put', description: 'write a key' }])
  })
})

describe('the bash script', () => {
  beforeEach((context) => {
    programFor(context, 'bash')
  })

  const directory = mkdtempSync(join(tmpdir(), 'quorate-completion-'))
  const work = mkdtempSync(join(directory, 'work-'))
  afterAll(() => rmSync(directory, { recursive: true, force: true }))
  const shim = join(directory, 'quorate')
  // Run in the project root, where Node.js finds the TypeScript loader.
  writeFileSync(shim, `#!/bin/sh\ncd ${shellQuote(process.cwd())}\nexec ${commandLine([])} "$@"\n`, { mode: 0o755 })

  /** Like bash on Tab, pass the typed words in an array. */
  function tab(...words) {
    const script = `${SCRIPTS.bash}
COMP_WORDS=(quorate "$@"); COMP_CWORD=$#
_quorate; printf '%s\\n' "\${COMPREPLY[@]}"`
    const env = { ...process.env, PATH: `${directory}${delimiter}${process.env.PATH}` }
    const { stdout, stderr } = spawnSync('bash', ['-c', script, 'bash', ...words], { cwd: work, env, encoding: 'utf8' })
    expect(stderr).toBe('')
    return stdout.trim().split('\n')
  }

  it('completes words and the value after =', () => {
    expect(tab('member', 'pro')).toEqual(['promote'])
    expect(tab('get', '--consistency', '=', 's')).toEqual(['stale'])
  })

  it('does not run commands or open files that the line names', () => {
    const typed = ['put', '$(touch a)', '`touch b`', '"it; touch c"', "'", '&&', 'touch d', '>', 'e']
    expect(tab(...typed, '--pre')).toEqual(['--prev'])
    expect(tab('member', '>', 'l')).toEqual([''])
    expect(readdirSync(work)).toEqual([])
  })
})
