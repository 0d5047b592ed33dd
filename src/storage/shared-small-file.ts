// A small file that many callers change concurrently. Each replacement costs two syncs, so the changes that arrive
// during one are combined into the next. A change therefore waits for at most two replacements, however slow the disk
// is and however often peers retry.
import { ConcurrencyLimiter } from '../lib/concurrency-limiter.ts'
import type { FileSystem } from './file-system.ts'
import { replaceSmallFile } from './small-file.ts'

/** Returns its argument if nothing needs to change. Must not throw. */
type Edit<T> = (content: T) => T

export class SharedSmallFile<T extends object> {
  readonly #fileSystem: FileSystem
  readonly #path: string
  readonly #writes = new ConcurrencyLimiter(1)
  #content: T
  /** The edits whose write has not started yet. */
  #next: { readonly edits: Edit<T>[]; readonly written: Promise<void> } | undefined

  /** `content` is what the file contains now. */
  constructor(fileSystem: FileSystem, path: string, content: T) {
    this.#fileSystem = fileSystem
    this.#path = path
    this.#content = content
  }

  /** The durable content. */
  get content(): T {
    return this.#content
  }

  /** Applies `edit` after all earlier edits. Resolves when the result is durable. */
  change(edit: Edit<T>): Promise<void> {
    if (this.#next === undefined) {
      const edits: Edit<T>[] = []
      // The write must not start before `#next` is set.
      this.#next = { edits, written: Promise.resolve().then(() => this.#writes.run(() => this.#write(edits))) }
    }
    this.#next.edits.push(edit)
    return this.#next.written
  }

  async #write(edits: readonly Edit<T>[]): Promise<void> {
    this.#next = undefined
    const content = edits.reduce((edited, edit) => edit(edited), this.#content)
    if (content === this.#content) return
    await replaceSmallFile(this.#fileSystem, this.#path, content)
    this.#content = content
  }
}
