// Tests how `quorate dev` restarts and stops its children, using small scripts in place of nodes.
import { PassThrough } from 'node:stream'
import { afterEach, expect, it } from 'vitest'
import { DevSupervisor } from '../../src/cli/dev/dev-supervisor.ts'
import { planNodes } from '../../src/cli/dev/dev-plan.ts'
import { waitFor } from '../support/wait-for.ts'

let supervisor: DevSupervisor | undefined
afterEach(() => supervisor?.kill())

/** Counts SIGTERMs and exits after a short delay, like a node that is shutting down. */
const WELL_BEHAVED = `
  let signals = 0
  process.on('SIGTERM', () => { signals++; setTimeout(() => { console.log('signals ' + signals); process.exit(0) }, 100) })
  process.on('SIGINT', () => console.log('SIGINT reached the child'))
  console.log('up')
  setInterval(() => {}, 1000)`

function run(script: string, options: { nodes: number; restart: boolean }): { readonly output: () => string } {
  let output = ''
  const stream = new PassThrough()
  stream.on('data', (chunk: Buffer) => (output += chunk.toString()))
  supervisor = new DevSupervisor({
    command: [process.execPath, '-e', script, '--'],
    env: process.env,
    restart: options.restart,
    output: stream,
    prefix: (name) => `${name}|`,
  })
  supervisor.start(planNodes({ nodes: options.nodes, dataDir: '/none', basePort: 7700, logLevel: 'info' }))
  return { output: () => output }
}

const pids = (output: string): number[] => [...output.matchAll(/\| pid (\d+)$/gm)].map((match) => Number(match[1]))

it('prints each pid, signals each child once, and exits with 0', async () => {
  const { output } = run(WELL_BEHAVED, { nodes: 2, restart: true })
  await waitFor(() => expect(output().match(/\| up$/gm)).toHaveLength(2))
  expect(pids(output())).toHaveLength(2)
  supervisor!.stop()
  supervisor!.stop()
  expect(await supervisor!.ended).toBe(0)
  await waitFor(() => expect(output().match(/\| signals 1$/gm)).toHaveLength(2))
})

it('restarts a child that dies, and reports it', async () => {
  const { output } = run(WELL_BEHAVED, { nodes: 1, restart: true })
  await waitFor(() => expect(output()).toMatch(/\| up$/m))
  process.kill(pids(output())[0]!, 'SIGKILL')
  await waitFor(() => expect(output()).toMatch(/n1\| pid \d+ was terminated by SIGKILL; restarting it in 2 s/))
  await waitFor(() => expect(pids(output())).toHaveLength(2))
  process.kill(pids(output())[1]!, 'SIGKILL')
  await waitFor(() => expect(pids(output())).toHaveLength(3))
  supervisor!.stop()
  expect(await supervisor!.ended).toBe(0)
})

it.each([2, 7])('does not restart a child that exits with %i, because that would recur', async (code) => {
  const { output } = run(`process.exit(${code})`, { nodes: 1, restart: true })
  expect(supervisor!.isActive('n1')).toBe(true)
  expect(await supervisor!.ended).toBe(1)
  expect(output()).toContain(`exited with code ${code}\n`)
  expect(supervisor!.isActive('n1')).toBe(false)
})

it('stops immediately while a restart is pending', async () => {
  const { output } = run('process.exit(3)', { nodes: 1, restart: true })
  await waitFor(() => expect(output()).toMatch(/exited with code 3; restarting it/))
  supervisor!.stop()
  expect(await supervisor!.ended).toBe(0)
})

it('exits with 1 after the last child dies if restarts are disabled', async () => {
  const { output } = run('process.exit(3)', { nodes: 2, restart: false })
  expect(await supervisor!.ended).toBe(1)
  expect(output()).toMatch(/n1\| pid \d+ exited with code 3$/m)
})

it('runs each child in its own process group, so that a terminal cannot signal it twice', async () => {
  const { output } = run(`${WELL_BEHAVED}; console.log('channel ' + process.connected)`, { nodes: 1, restart: false })
  await waitFor(() => expect(output()).toMatch(/\| channel true$/m))
  const [pid] = pids(output())
  expect(() => process.kill(-pid!, 0)).not.toThrow()
})
