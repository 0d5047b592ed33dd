// Entry point of the child process that accesses a backup directory on behalf of `SubprocessBackend`.
import { FolderPlace } from './folder-place.ts'
import { ArchiveError } from './place.ts'
import type { ArchiveErrorCode } from './place.ts'

export interface Call {
  readonly number: number
  readonly operation: keyof typeof OPERATIONS
  readonly args: readonly unknown[]
}

export interface Answer {
  readonly number: number
  readonly value?: unknown
  readonly failure?: { readonly code: ArchiveErrorCode; readonly message: string }
}

const OPERATIONS = {
  put: (place: FolderPlace, name: string, content: Uint8Array) => place.put(name, content),
  get: (place: FolderPlace, name: string) => place.get(name),
  folders: (place: FolderPlace) => place.folders(),
  remove: (place: FolderPlace, name: string) => place.remove(name),
  async names(place: FolderPlace, prefix: string, after: string, count: number): Promise<string[]> {
    const names: string[] = []
    for await (const name of place.list(prefix, after)) if (names.push(name) === count) break
    return names
  },
}

async function answerTo(place: FolderPlace, { number, operation, args }: Call): Promise<Answer> {
  try {
    const run = OPERATIONS[operation] as (place: FolderPlace, ...args: readonly unknown[]) => Promise<unknown>
    return { number, value: await run(place, ...args) }
  } catch (error) {
    const { message } = error as Error
    if (error instanceof ArchiveError) return { number, failure: { code: error.code, message } }
    return { number, failure: { code: 'PLACE_FAILED', message: `${place.name}: ${message}` } }
  }
}

function serve(path: string, writer: string): void {
  const place = new FolderPlace(path, writer)
  process.on('message', (call: Call) => void answerTo(place, call).then((answer) => process.send!(answer)))
  // Ignore signals sent to the whole process group. The node handles them and kills this process when it is done.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => {})
  // A normal exit would wait for blocked I/O.
  process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'))
}

const [, , path, writer] = process.argv
if (path !== undefined && writer !== undefined) serve(path, writer)
