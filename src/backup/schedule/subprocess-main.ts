// Entry point of the child process that accesses a backup directory on behalf of `SubprocessBackend`.
import { ArchiveError, type ArchiveErrorCode } from '../format/errors.ts'
import { DirectoryBackend } from './directory-backend.ts'

export interface SubprocessRequest {
  readonly number: number
  readonly operation: keyof typeof OPERATIONS
  readonly args: readonly unknown[]
}

export interface SubprocessResponse {
  readonly number: number
  readonly value?: unknown
  readonly failure?: { readonly code: ArchiveErrorCode; readonly message: string }
}

const OPERATIONS = {
  put: (backend: DirectoryBackend, name: string, content: Uint8Array) => backend.put(name, content),
  get: (backend: DirectoryBackend, name: string) => backend.get(name),
  folders: (backend: DirectoryBackend) => backend.folders(),
  remove: (backend: DirectoryBackend, name: string) => backend.remove(name),
  async names(backend: DirectoryBackend, prefix: string, after: string, count: number): Promise<string[]> {
    const names: string[] = []
    for await (const name of backend.list(prefix, after, count)) if (names.push(name) === count) break
    return names
  },
}

async function handle(
  backend: DirectoryBackend,
  { number, operation, args }: SubprocessRequest,
): Promise<SubprocessResponse> {
  try {
    const run = OPERATIONS[operation] as (backend: DirectoryBackend, ...args: readonly unknown[]) => Promise<unknown>
    return { number, value: await run(backend, ...args) }
  } catch (error) {
    const { message } = error as Error
    if (error instanceof ArchiveError) return { number, failure: { code: error.code, message } }
    return { number, failure: { code: 'PLACE_FAILED', message: `${backend.name}: ${message}` } }
  }
}

function serve(backend: DirectoryBackend): void {
  process.on(
    'message',
    (call: SubprocessRequest) => void handle(backend, call).then((response) => process.send!(response)),
  )
  // Ignore signals sent to the whole process group. The node handles them and kills this process when it is done.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => {})
  // A normal exit would wait for blocked I/O.
  process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'))
}

const [, , path, writer, driveFile] = process.argv
if (path !== undefined && writer !== undefined) serve(new DirectoryBackend(path, writer, driveFile))
