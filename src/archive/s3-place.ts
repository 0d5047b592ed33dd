// An archive backend for S3-compatible services. It uses only operations that all of them support.
import { ArchiveError } from './place.ts'
import type { ArchivePlace } from './place.ts'
import { partsOf } from './s3-address.ts'
import { allNames } from './s3-listing.ts'
import { Refusal } from './s3-refusal.ts'
import { BucketRequests } from './s3-requests.ts'
import type { BucketOptions } from './s3-requests.ts'

export class S3Place implements ArchivePlace {
  readonly name: string
  readonly #requests: BucketRequests
  /** Empty, or ends with a slash. */
  readonly #prefix: string

  constructor(options: BucketOptions) {
    const { bucket, prefix } = partsOf(options.url)
    this.name = options.url
    this.#prefix = prefix
    this.#requests = new BucketRequests(bucket, options)
  }

  async put(name: string, content: Uint8Array): Promise<void> {
    await this.#requests.ask({ method: 'PUT', key: this.#prefix + name, body: content })
  }

  async get(name: string): Promise<Buffer> {
    return (await this.#requests.ask({ method: 'GET', key: this.#prefix + name })).body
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
      await this.#requests.ask({ method: 'DELETE', key: this.#prefix + name })
      return true
    } catch (error) {
      if (error instanceof Refusal && error.status >= 400) return error.code === 'MISSING_OBJECT'
      throw error
    }
  }

  /** Returns unordered names, relative to this backend's prefix. */
  async #names(prefix: string, query: Readonly<Record<string, string>>): Promise<string[]> {
    const wanted = this.#prefix + prefix
    const all = await allNames(this.name, async (next) => {
      const asked = { 'list-type': '2', prefix: wanted, ...query, ...next }
      return (await this.#requests.ask({ method: 'GET', query: asked })).body
    })
    const other = [...all].find((name) => !name.startsWith(wanted))
    if (other !== undefined)
      throw new ArchiveError('PLACE_FAILED', `the service lists ${other}, which is outside of ${this.name}/${prefix}`)
    return [...all].map((name) => name.slice(this.#prefix.length))
  }
}
