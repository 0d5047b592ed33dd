// A command that a signal interrupts leaves no copy of the data, wherever it was writing.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { globSync } from 'tinyglobby'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { run } from '../cli/data-harness.ts'
import { BIN, LOCAL, RealCluster } from '../support/real-cluster.ts'

const root = fs.mkdtempSync(join(tmpdir(), 'quorate-interrupted-'))
const [file, hook] = ['store.backup', 'hook.cjs'].map((name) => join(root, name))
const VALUE = 'a stored value'

/** Suspends a command when its copy is complete: before it syncs a restored state, or renames an output file. */
const HOOK = `
  const { promises } = require('node:fs')
  for (const [method, pattern] of [['readdir', /restoring.groups$/], ['rename', /partial$/]]) {
    const real = promises[method]
    promises[method] = (path, ...rest) => {
      if (!pattern.test(path)) return real(path, ...rest)
      process.send('suspended')
      return new Promise(() => setInterval(() => {}, 1000))
    }
  }`

let cluster
beforeAll(async () => {
  fs.writeFileSync(hook, HOOK)
  cluster = await RealCluster.start({ nodes: 1, bin: LOCAL, flags: ['--log-segment-size', '4MiB'] })
  await cluster.nodes[0].http('PUT', '/v1/kv/secret', VALUE)
  await run(['backup', file, '--endpoints', cluster.urls[0]])
})
afterAll(async () => {
  await cluster.close()
  fs.rmSync(root, { recursive: true })
})

it.each([
  ['backup output --endpoints URL', 'SIGTERM'],
  ['export --output output --endpoints URL', 'SIGINT'],
  ['backup verify FILE', 'SIGHUP'],
  ['restore FILE --data-dir new --name n1 --copy', 'SIGTERM'],
  ['restore DIRECTORY --data-dir new --name n1 --copy --accept-loss', 'SIGINT'],
  ['recover DIRECTORY', 'SIGINT'],
] as const)('quorate %s leaves no file after %s', async (command, signal) => {
  const [node] = cluster.nodes
  await (command.includes('URL') ? cluster.whole() : node.stop())
  const args = command.split(' ').map((word) => ({ URL: node.url, FILE: file, DIRECTORY: node.dataDir })[word] ?? word)
  const cwd = fs.mkdtempSync(join(root, 'run-'))
  const env = { ...process.env, TMPDIR: cwd }
  const child = spawn(process.execPath, ['--require', hook, BIN, ...args], {
    cwd,
    env,
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  })
  onTestFinished(() => void child.kill('SIGKILL'))
  const exited = once(child, 'exit')
  expect((await Promise.race([once(child, 'message'), exited]))[0]).toBe('suspended')
  expect(globSync('**', { cwd })).not.toEqual([])
  // A command that handles the first signal itself exits at a later one.
  const signals = setInterval(() => child.kill(signal), 20)
  expect(await exited.finally(() => clearInterval(signals))).toEqual([null, signal])
  expect(globSync('**', { cwd })).toEqual([])
})

it('only one module creates temporary directories', () => {
  const cwd = join(import.meta.dirname, '../../src')
  const creates = (name) => /mkdtemp\w*\(/.test(fs.readFileSync(join(cwd, name), 'utf8'))
  expect(globSync('**/*.ts', { cwd }).filter(creates)).toEqual(['platform/temporary-files.ts'])
})
