// Detects that the reader of a pipe has exited, even while nothing is written, so that `quorate watch KEY | head -1`
// does not wait for the next change. This requires polling the pipe, which GNU `tail` can do and Node.js cannot.
import { spawn } from 'node:child_process'
import { statDescriptor } from './descriptors.ts'
import { IS_WINDOWS } from './os.ts'

/**
 * Calls `onGone` when the reader of `fd` exits, and returns a function that stops watching. This works only for pipes
 * and only with GNU `tail`. In other cases, the next write detects the closed pipe.
 */
export function watchReader(fd: number, onGone: () => void): () => void {
  if (IS_WINDOWS || !statDescriptor(fd).isFIFO()) return () => {}
  // `tail` inherits the pipe and dies of SIGPIPE when the reader exits. It also exits within a second after this
  // process does.
  const poller = spawn('tail', ['-f', `--pid=${process.pid}`, '/dev/null'], { stdio: ['ignore', fd, 'ignore'] })
  poller.unref()
  poller.on('exit', (_code, signal) => {
    if (signal === 'SIGPIPE') onGone()
  })
  // `tail` is not installed.
  poller.on('error', () => {})
  const end = (): void => {
    process.off('exit', end)
    poller.kill('SIGKILL')
  }
  // The reader does not see EOF while `tail` holds the pipe open.
  process.on('exit', end)
  return end
}
