// Runs a program and returns its output. The program is killed when the bench ends.
import { spawn } from 'node:child_process'
import { killAtExit } from '../cleanup.ts'

const COMPLAINT_KEPT = 2_000

/** Returns the program's standard output. Calls `onOutput` when the first output arrives. */
export async function runProgram(command: string, args: readonly string[], onOutput?: () => void): Promise<string> {
  const child = spawn(command, args, { stdio: ['ignore', 'pipe', 'pipe'] })
  const forget = killAtExit(child)
  let output = ''
  let complaint = ''
  if (onOutput !== undefined) child.stdout.once('data', onOutput)
  child.stdout.on('data', (chunk: Buffer) => {
    output += chunk.toString()
  })
  child.stderr.on('data', (chunk: Buffer) => {
    complaint = (complaint + chunk.toString()).slice(-COMPLAINT_KEPT)
  })
  const code = await new Promise<number | NodeJS.Signals | null>((resolve, reject) => {
    child.once('error', reject)
    child.once('close', (exitCode, signal) => resolve(exitCode ?? signal))
  }).finally(forget)
  if (code !== 0) throw new Error(`${command} exited with ${code}: ${complaint || output.slice(-COMPLAINT_KEPT)}`)
  return output
}

/** Like `runProgram`, but returns undefined if the program is not in PATH. */
export async function outputIfInstalled(command: string, args: readonly string[]): Promise<string | undefined> {
  try {
    return await runProgram(command, args)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}
