// Starts and stops a node that runs in a child process with an IPC channel.
import { spawn, type ChildProcess } from 'node:child_process'
import { IS_WINDOWS } from './os.ts'

/** The child gets its own process group, so that Ctrl-C reaches only its parent. */
export const spawnWithoutTerminal = (program: string, args: readonly string[], env: NodeJS.ProcessEnv): ChildProcess =>
  spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe', 'ipc'], detached: true, env })

/** On Windows, every signal would kill the node. It also shuts down in an orderly way when its channel closes. */
export function requestShutdown(child: ChildProcess): void {
  if (!IS_WINDOWS) child.kill('SIGTERM')
  else if (child.connected) child.disconnect()
}
