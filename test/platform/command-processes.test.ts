// Tests finding and terminating the processes of a command, as a process group and as a process tree.
import { spawn, type ChildProcess } from 'node:child_process'
import { afterEach, expect, test } from 'vitest'
import { processGroup, processTree, type CommandProcesses } from '../../src/platform/command-processes.ts'
import { listProcesses, processesOfPs, treeOf } from '../../src/platform/process-table.ts'
import { Terminator } from '../../src/cli/locks/terminator.ts'
import { waitFor } from '../support/wait-for.ts'
import { skipWithout } from '../support/systems.ts'
import { programFor } from '../support/programs.ts'

let shell: ChildProcess | undefined
afterEach(() => {
  shell?.kill('SIGKILL')
})

/** Starts a shell that prints the ids of its processes, one per line. */
async function started(script: string, { detached, count }: { detached: boolean; count: number }): Promise<number[]> {
  let output = ''
  shell = spawn('sh', ['-c', script], { detached, stdio: ['ignore', 'pipe', 'ignore'] })
  shell.stdout!.on('data', (chunk: Buffer) => (output += chunk.toString()))
  const pids = (): number[] => [shell!.pid!, ...output.split('\n').slice(0, -1).map(Number)]
  await waitFor(() => expect(pids()).toHaveLength(count + 1))
  return pids()
}

const running = (pids: readonly number[]): number[] =>
  pids.filter((pid) => listProcesses().some((process) => process.pid === pid))

test('a signal to a group reaches orphaned processes', async () => {
  const pids = await started('(sleep 100 & echo $!); sleep 100 & echo $!; wait', { detached: true, count: 2 })
  const group = processGroup(pids[0]!)
  expect(group.isAnyAlive()).toBe(true)
  group.send('SIGTERM')
  await waitFor(() => expect(group.isAnyAlive()).toBe(false))
  expect(running(pids)).toEqual([])
})

test('a tree keeps track of processes whose parent has exited', async () => {
  const pids = await started('sh -c "sleep 100 & echo \\$!; wait" & echo $!; wait', { detached: false, count: 2 })
  const tree = processTree(pids[0]!, 'no such mark')
  tree.refresh()
  process.kill(pids[0]!, 'SIGKILL')
  await waitFor(() => expect(running(pids)).toHaveLength(2))
  expect(tree.isAnyAlive()).toBe(true)
  tree.send('SIGTERM')
  await waitFor(() => expect(tree.isAnyAlive()).toBe(false))
  expect(running(pids)).toEqual([])
})

test('a tree finds already orphaned processes by their marker', async (context) => {
  skipWithout(context, '/proc/self/environ')
  const pids = await started('MARK=a-mark; export MARK; sleep 100 & echo $!; wait', { detached: false, count: 1 })
  process.kill(pids[0]!, 'SIGKILL')
  await waitFor(() => expect(running(pids)).toHaveLength(1))
  expect(processTree(pids[0]!, 'another mark').isAnyAlive()).toBe(false)
  const tree = processTree(pids[0]!, 'a-mark')
  expect(tree.isAnyAlive()).toBe(true)
  tree.send('SIGTERM')
  await waitFor(() => expect(tree.isAnyAlive()).toBe(false))
})

test('ps and /proc agree', (context) => {
  programFor(context, 'ps')
  const self = { pid: process.pid, parent: process.ppid }
  expect(processesOfPs()).toContainEqual(expect.objectContaining(self))
  expect(listProcesses()).toContainEqual(expect.objectContaining(self))
})

test('a tree includes grandchildren regardless of listing order', () => {
  const table = [
    { pid: 5, parent: 4, group: 1 },
    { pid: 4, parent: 2, group: 1 },
    { pid: 2, parent: 1, group: 1 },
    { pid: 3, parent: 1, group: 1 },
  ]
  expect(treeOf([2], table)).toEqual(new Set([2, 4, 5]))
})

/** Fake processes that exit on a given signal. */
function obeying(last: NodeJS.Signals | undefined): CommandProcesses & { readonly signals: NodeJS.Signals[] } {
  const signals: NodeJS.Signals[] = []
  const isAnyAlive = (): boolean => last === undefined || !signals.includes(last)
  return { signals, send: (signal) => void signals.push(signal), isAnyAlive, isAnyLeft: isAnyAlive, refresh: () => {} }
}

test('the earliest deadline applies, and SIGTERM is sent only once', async () => {
  const processes = obeying('SIGKILL')
  const stopper = new Terminator(processes)
  await stopper.allEnded()
  expect(processes.signals).toEqual([])
  stopper.stop(60_000)
  stopper.stop(1)
  stopper.stop(60_000)
  await stopper.allEnded()
  expect(processes.signals).toEqual(['SIGTERM', 'SIGCONT', 'SIGKILL'])
})

test('gives up on processes that survive SIGKILL', async () => {
  const stopper = new Terminator(obeying(undefined))
  stopper.stop(0)
  expect(await stopper.givenUp).toBe('given up')
  await stopper.allEnded()
})
