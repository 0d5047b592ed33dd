// The faults that are injected into a leader.
import type { ServerProcess } from '../../systems/server-process.ts'

export interface Fault {
  readonly name: string
  readonly signal: NodeJS.Signals
  /** Lets the node run again. */
  undo(process: ServerProcess): Promise<void>
}

export const KILL: Fault = {
  name: 'Leader killed',
  signal: 'SIGKILL',
  async undo(process) {
    await process.stop()
    process.start()
  },
}

export const STOP: Fault = {
  name: 'Leader frozen with SIGSTOP',
  signal: 'SIGSTOP',
  undo: async (process) => process.signal('SIGCONT'),
}
