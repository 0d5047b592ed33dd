// The interface of a storage backend for scheduled backups (a directory or an S3 bucket).

export interface ArchiveBackend {
  /** The location, for use in messages. It contains no secrets. */
  readonly name: string
  /** Writes an object atomically and resolves when it is durable. Names are never reused. */
  put(name: string, content: Uint8Array): Promise<void>
  get(name: string): Promise<Buffer>
  /** Lists the names that start with `prefix` and sort after `after`, in byte order. */
  list(prefix: string, after?: string): AsyncGenerator<string, void>
  /** Lists the top-level directories without their contents, which may be any number of unrelated files. */
  folders(): Promise<string[]>
  /** Returns false if the backend forbids deletion, for example by policy. */
  remove(name: string): Promise<boolean>
}
