// What a child process shares with the node that starts it.
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync, readlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { expect, it, onTestFinished } from 'vitest'
import { forkChild } from '../../src/platform/fork-child.ts'
import { temporaryDirectory } from '../backup/schedule/test-source.ts'

const execArgv = ['--import', 'tsx']

function script(name, text) {
  const path = join(temporaryDirectory(), name)
  writeFileSync(path, text)
  return path
}

function filesIn(directory, pid) {
  const descriptors = readdirSync(`/proc/${pid}/fd`, { withFileTypes: true })
  const paths = descriptors.map(({ name }) => {
    try {
      return readlinkSync(`/proc/${pid}/fd/${name}`)
    } catch (error) {
      if (error.code === 'ENOENT') return ''
      throw error
    }
  })
  return paths.filter((path) => path.startsWith(directory))
}

it("a child holds no file of its parent's databases, and keeps those that it opened itself", async () => {
  const [directory, own] = [temporaryDirectory(), temporaryDirectory()]
  const database = new ClassicLevel(directory)
  onTestFinished(() => database.close())
  await database.put('secret', 'value')
  await database.compactRange('a', 'z')
  // Like a monitoring agent, which opens its log before anything else runs.
  const agent = script('agent.cjs', `require('fs').openSync('${own}/20260101.log', 'a')`)
  const program = script('child.cjs', `process.on('message', () => {}).send('started')`)
  const child = forkChild(program, [], { execArgv: ['--require', agent, ...execArgv] })
  onTestFinished(() => void child.kill())
  await once(child, 'message')
  expect(filesIn(directory, process.pid)).not.toEqual([])
  expect(filesIn(directory, child.pid)).toEqual([])
  expect(filesIn(own, child.pid)).not.toEqual([])
})

it.each([
  ['one socket', '"$@" 2>&1'],
  ['two sockets', '"$@" 3>&1 1>&2 2>&3'],
  ['a pipe', '"$@" 2>&1 | cat'],
])("with output to %s, a child's lines arrive and stderr stays non-blocking", (_, command) => {
  const program = script('child.cjs', `process.stderr.write('first\\nunfinished'); process.disconnect()`)
  const parent = script(
    'parent.mjs',
    `import { constants, readFileSync } from 'node:fs'
    import { forkChild } from '${new URL('../../src/platform/fork-child.ts', import.meta.url).href}'
    const flags = () => parseInt(/flags:\\s*(\\d+)/.exec(readFileSync('/proc/self/fdinfo/2', 'utf8'))[1], 8)
    const report = () => process.stderr.write(flags() & constants.O_NONBLOCK ? '[non-blocking]' : '[blocking]')
    // The compiler of tsx may have inherited stderr.
    process.stderr._handle.setBlocking(false)
    report()
    const writeLine = (line) => process.stderr.write(line)
    forkChild('${program}', [], { execArgv: process.execArgv, writeLine }).on('close', report)`,
  )
  const { stdout } = spawnSync('sh', ['-c', command, 'sh', process.execPath, ...execArgv, parent], { encoding: 'utf8' })
  expect(stdout).toMatch(/^\[non-blocking]first\nunfinished\n?\[non-blocking]$/)
})

it('no other part of a node starts processes', () => {
  const source = join(import.meta.dirname, '../../src')
  const users = readdirSync(source, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.ts') && !/^(?:cli|platform)\b/.test(path))
    .filter((path) =>
      /^import (?!type ).*'node:(?:child_process|cluster)'/m.test(readFileSync(join(source, path), 'utf8')),
    )
  expect(users).toEqual([])
})
