// The processes, ports and temporary directory of the tour (tour.mjs).
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

const CLI = join(import.meta.dirname, '../../dist/cli/quorate.cjs')
/** Only detects hangs, so it is generous enough for a slow, busy machine. */
export const STEP_MS = 180_000

/** Home directories often have spaces and letters beyond ASCII. */
const directory = mkdtempSync(join(tmpdir(), 'quorate tour é '))
export const pathOf = (...names) => join(directory, ...names)

const environment = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('QUORATE_')))
const running = new Set()
let lastObstacle

/** Starts `quorate` in the temporary directory. `closed` resolves with its exit code once all output has arrived. */
export function start(...args) {
  const child = spawn(process.execPath, [CLI, ...args], { cwd: directory, env: environment })
  const closed = once(child, 'close').then(([code]) => code)
  const kill = () => {
    child.kill('SIGKILL')
    return closed
  }
  const command = { args, child, output: '', closed, kill }
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text) => (command.output += text))
  running.add(command)
  child.once('close', () => running.delete(command))
  return command
}

/** Runs `quorate`, requires that it succeeds, and returns its output. */
export async function run(...args) {
  const command = start(...args)
  assert.equal(await command.closed, 0, `quorate ${args.join(' ')} failed:\n${command.output}`)
  return command.output
}

/** Repeats `check` until it does not throw, and returns its result. The step's deadline limits the wait. */
export async function eventually(check) {
  for (; ; await sleep(200)) {
    try {
      const result = await check()
      lastObstacle = undefined
      return result
    } catch (error) {
      lastObstacle = error
    }
  }
}

/** Waits for output of a command that must keep running, and returns the match. */
export async function outputOf(command, pattern) {
  await eventually(() => assert.ok(pattern.test(command.output) || !running.has(command), `no output like ${pattern}`))
  assert.ok(running.has(command), `quorate ${command.args[0]} has exited:\n${command.output}`)
  return pattern.exec(command.output)
}

/** Later steps depend on earlier ones, so the first failure ends the tour. */
export async function step(name, action) {
  const startedAtMs = performance.now()
  const deadline = setTimeout(() => fail(name, new Error('timed out', { cause: lastObstacle })), STEP_MS)
  await action().catch((error) => fail(name, error))
  clearTimeout(deadline)
  console.log(`ok ${((performance.now() - startedAtMs) / 1_000).toFixed(1).padStart(5)} s  ${name}`)
}

function fail(name, error) {
  for (const { args, output, child } of running) {
    console.error(`\nquorate ${args.join(' ')}\n${output.slice(-3_000)}`)
    child.kill('SIGKILL')
  }
  console.error(`FAILED: ${name}. Its files are in ${directory}\n`, error)
  process.exit(1)
}

export const removeDirectory = () => rm(directory, { recursive: true, maxRetries: 10 })

export const isPortFree = (port) =>
  new Promise((resolve) => {
    const server = createServer().once('error', () => resolve(false))
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)))
  })

/** Returns the first of `count` free ports, below those that systems assign to outgoing connections. */
export async function freePorts(count) {
  for (let first = 5_100; first < 30_000; first += count) {
    const areFree = await Promise.all(Array.from({ length: count }, (_, offset) => isPortFree(first + offset)))
    if (areFree.every(Boolean)) return first
  }
  throw new Error(`This machine has no ${count} consecutive free ports.`)
}
