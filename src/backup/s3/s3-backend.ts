// An archive backend for S3-compatible services. It uses only operations that all of them support.
import { ArchiveError } from '../format/errors.ts'
import type { ArchiveBackend } from '../schedule/backend.ts'
import { parseBucketUrl } from './s3-address.ts'
import { listAllNames } from './s3-listing.ts'
import { S3Error } from './s3-errors.ts'
import { S3Client, type BucketOptions } from './s3-client.ts'

export class S3Backend implements ArchiveBackend {
  readonly name: string
  readonly #client: S3Client
  /** Empty, or ends with a slash. */
  readonly #prefix: string

  constructor(options: BucketOptions) {
    const { bucket, prefix } = parseBucketUrl(options.url)
    this.name = options.url
    this.#prefix = prefix
    this.#client = new S3Client(bucket, options)
  }

  async put(name: string, content: Uint8Array): Promise<void> {
    await this.#client.request({ method: 'PUT', key: this.#prefix + name, body: content })
  }

  async get(name: string): Promise<Buffer> {
    return (await this.#client.request({ method: 'GET', key: this.#prefix + name })).body
  }

  async *list(prefix: string, after = ''): AsyncGenerator<string, void> {
    const names = await this.#names(prefix, after === '' ? {} : { 'start-after': this.#prefix + after })
    // A service may return unsorted names or ignore start-after.
    yield* names.filter((name) => name > after).toSorted((a, b) => (a < b ? -1 : 1))
  }

  async folders(): Promise<string[]> {
    // Some services ignore the delimiter and list all names.
    const names = await this.#names('', { delimiter: '/' })
    return [...new Set(names.filter((name) => name.includes('/')).map((name) => name.split('/')[0]!))]
  }

  async remove(name: string): Promise<boolean> {
    try {
      await this.#client.request({ method: 'DELETE', key: this.#prefix + name })
      return true
    } catch (error) {
      if (error instanceof S3Error && error.status >= 400) return error.code === 'MISSING_OBJECT'
      throw error
    }
  }

  /** Returns unordered names, relative to this backend's prefix. */
  async #names(prefix: string, query: Readonly<Record<string, string>>): Promise<string[]> {
    const fullPrefix = this.#prefix + prefix
    const all = await listAllNames(this.name, async (next) => {
      const pageQuery = { 'list-type': '2', prefix: fullPrefix, ...query, ...next }
      return (await this.#client.request({ method: 'GET', query: pageQuery })).body
    })
    const other = [...all].find((name) => !name.startsWith(fullPrefix))
    if (other !== undefined)
      throw new ArchiveError('PLACE_FAILED', `the service listed ${other}, which is outside ${this.name}/${prefix}`)
    return [...all].map((name) => name.slice(this.#prefix.length))
  }
}
