// Kills this process if `process.exit` does not complete. Node.js waits for its thread pool at exit, where a call to a
// hung disk never returns. Timers and signal handlers no longer run by then, so only another process can help.
import { spawn } from 'node:child_process'
import { IS_WINDOWS } from './os.ts'

/** The shell's input ends when its parent exits, which cancels the kill. */
const SCRIPT = '(sleep "$0" && kill -s KILL "$PPID") & read -r _; kill "$!"'

/** Call it just before `process.exit`. It has no effect on a system without a shell. */
export function killIfExitHangs(graceSeconds: number): void {
  // The shell of Git for Windows has its own process ids.
  if (IS_WINDOWS) return
  const env = { PATH: process.env['PATH'] }
  spawn('sh', ['-c', SCRIPT, String(graceSeconds)], { stdio: ['pipe', 'ignore', 'ignore'], env }).on('error', () => {})
}
