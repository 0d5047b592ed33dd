// Measures the reachable memory of other Node.js processes, through memory-probe.cjs.
import { connect } from 'node:net'
import { json } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'

const PROBE = fileURLToPath(new URL('./memory-probe.cjs', import.meta.url))

export class MemoryProbes {
  readonly #directory: string
  /** The variables that load the probe. */
  readonly environment: Readonly<Record<'NODE_OPTIONS' | 'MEMORY_PROBES', string>>

  constructor(directory: string) {
    this.#directory = directory
    this.environment = { NODE_OPTIONS: `--require ${JSON.stringify(PROBE)}`, MEMORY_PROBES: directory }
  }

  /** Collects the garbage first. */
  async measure(pid: number): Promise<NodeJS.MemoryUsage> {
    return (await this.#request(pid, 'measure')) as NodeJS.MemoryUsage
  }

  /** Makes the Buffer pool start a new slab, as the reads between two sparse writes do. */
  async useUpSlab(pid: number): Promise<void> {
    await this.#request(pid, 'useUpSlab')
  }

  #request(pid: number, name: string): Promise<unknown> {
    const socket = connect(`${this.#directory}/${pid}.socket`)
    socket.write(name)
    return json(socket)
  }
}
