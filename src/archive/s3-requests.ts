// Sends signed requests to an S3 service. It retries transient failures and applies corrections from error responses:
// the bucket's address, the server's time, and required server-side encryption.
import { createHash } from 'node:crypto'
import { AwsV4Signer } from 'aws4fetch'
import { request } from 'undici'
import { pause } from './pause.ts'
import { ArchiveError } from './place.ts'
import { addressAfter, addressOf } from './s3-address.ts'
import type { BucketAddress } from './s3-address.ts'
import { codeOf } from './s3-answer.ts'
import type { Answer } from './s3-answer.ts'
import { clockNote, OLD_KEYS, Refusal, refusalOf, skewedTime } from './s3-refusal.ts'
import type { Call } from './s3-refusal.ts'

export interface BucketOptions {
  /** s3://BUCKET/PREFIX */
  readonly url: string
  readonly region: string
  /** Undefined means AWS. */
  readonly endpoint: string | undefined
  /** A function is called for each request, because temporary credentials change. */
  readonly keys: Keys | (() => Promise<Keys>)
  /** Aborts requests and retry delays. */
  readonly signal?: AbortSignal | undefined
  /** Delay before the first retry. It doubles with each further retry. */
  readonly pauseMs?: number
  /** Receives warnings about conditions that are harmless so far but need attention. */
  readonly onNotice?: ((message: string) => void) | undefined
}

export interface Keys {
  readonly accessKeyId: string
  readonly secretAccessKey: string
  readonly sessionToken?: string
}

/** Request settings, including the corrections from earlier responses. */
interface Manner {
  readonly at: BucketAddress
  /** How far the server's clock is ahead of ours. */
  readonly aheadMs: number
  readonly encryption?: string | undefined
}

interface Sent {
  readonly url: string
  readonly atMs: number
  readonly keys: Keys
}

const ATTEMPTS = 6
const PAUSE_MS = 500
const PAUSE_MS_MAX = 30_000
const TIMEOUT_MS = 60_000
/** Maximum number of corrections to follow; more than this is a redirect loop. */
const LESSONS_MAX = 6
const TEACHING: ReadonlySet<number> = new Set([301, 307, 308, 400, 401, 403])
/** Server-side encryption modes to try in order. Some bucket policies reject uploads that do not request one. */
const ENCRYPTIONS = [undefined, 'AES256', 'aws:kms']
const UNKNOWN_CA = /^(SELF_SIGNED_CERT|DEPTH_ZERO_SELF_SIGNED|UNABLE_TO_(VERIFY|GET_ISSUER))/
const CERTIFICATE = /^(CERT_|ERR_TLS_CERT)/

export class BucketRequests {
  readonly #options: BucketOptions
  readonly #bucket: string
  readonly #first: Manner
  #manner: Manner
  #isClockNoted = false

  constructor(bucket: string, options: BucketOptions) {
    this.#options = options
    this.#bucket = bucket
    this.#first = { at: addressOf(bucket, options.region, options.endpoint), aheadMs: 0 }
    this.#manner = this.#first
  }

  /** Sends a request with retries. Every request is safe to retry, because object names are never reused. */
  async ask(call: Call): Promise<Answer> {
    const { signal, pauseMs = PAUSE_MS, url } = this.#options
    for (let attempt = 1; ; attempt++) {
      signal?.throwIfAborted()
      try {
        return await this.#askOnce(call)
      } catch (error) {
        if (signal?.aborted === true || !mayPass(error)) throw error
        const reason = error instanceof Refusal ? error.reason : error instanceof Error ? error.message : String(error)
        if (attempt === ATTEMPTS)
          throw new ArchiveError(
            'PLACE_FAILED',
            `${url} does not answer as it should: ${reason} (${ATTEMPTS} attempts)`,
            { cause: error },
          )
        const waitMs = error instanceof Refusal ? error.waitMs : 0
        await pause(Math.min(PAUSE_MS_MAX, Math.max(waitMs, pauseMs * 2 ** (attempt - 1))), signal)
      }
    }
  }

  /** Sends a request, and resends it for as long as the responses suggest corrections. */
  async #askOnce(call: Call): Promise<Answer> {
    const { url: name } = this.#options
    let manner = this.#manner
    let denied: Refusal | undefined
    for (let lessons = 0; ; lessons++) {
      const { answer, sent } = await this.#send(call, manner)
      this.#noteClock(answer)
      const refusal = refusalOf(call, answer, { name, bucket: this.#bucket, ...manner.at })
      if (refusal === undefined) {
        this.#manner = manner
        return answer
      }
      const next = lessons < LESSONS_MAX ? await this.#learn(call, answer, { manner, sent }) : undefined
      if (next === undefined) {
        // Earlier corrections may be out of date.
        if (refusal.code !== 'MISSING_OBJECT') this.#manner = this.#first
        throw denied ?? refusal
      }
      if (next.encryption !== manner.encryption) denied ??= refusal
      manner = next
    }
  }

  /** Returns the settings for another try, or undefined if the response suggests no correction. */
  async #learn(
    { method }: Call,
    answer: Answer,
    { manner, sent }: { readonly manner: Manner; readonly sent: Sent },
  ): Promise<Manner | undefined> {
    if (!TEACHING.has(answer.status)) return undefined
    const theirsMs = skewedTime(answer, sent.atMs)
    if (theirsMs !== undefined) return { ...manner, aheadMs: theirsMs - Date.now() }
    const { endpoint } = this.#options
    const at = addressAfter(answer, { bucket: this.#bucket, endpoint, url: sent.url, at: manner.at })
    if (at !== undefined) return { ...manner, at }
    const code = codeOf(answer) ?? 'AccessDenied'
    if (OLD_KEYS.test(code)) return isSame(await this.#keys(), sent.keys) ? undefined : manner
    if (method !== 'PUT' || answer.status !== 403 || code !== 'AccessDenied') return undefined
    const encryption = ENCRYPTIONS[ENCRYPTIONS.indexOf(manner.encryption) + 1]
    return encryption === undefined ? undefined : { ...manner, encryption }
  }

  async #keys(): Promise<Keys> {
    const { keys } = this.#options
    return typeof keys === 'function' ? keys() : keys
  }

  async #send(
    { method, key, query = {}, body }: Call,
    { at, aheadMs, encryption }: Manner,
  ): Promise<{ readonly answer: Answer; readonly sent: Sent }> {
    const url = new URL(at.url + (key === undefined ? '' : `/${key.split('/').map(encodeURIComponent).join('/')}`))
    const sent: Sent = { url: url.href, atMs: Date.now() + aheadMs, keys: await this.#keys() }
    for (const [name, value] of Object.entries(query)) url.searchParams.set(name, value)
    const { signal } = this.#options
    const signed = await new AwsV4Signer({
      ...sent.keys,
      method,
      url: url.href,
      service: 's3',
      region: at.region,
      datetime: new Date(sent.atMs).toISOString().replaceAll(/[:-]|\.\d{3}/g, ''),
      headers: {
        'X-Amz-Content-Sha256': createHash('sha256')
          .update(body ?? '')
          .digest('hex'),
        // Required by buckets with Object Lock.
        ...(body && { 'Content-MD5': createHash('md5').update(body).digest('base64') }),
        ...(body && encryption && { 'X-Amz-Server-Side-Encryption': encryption }),
      },
    }).sign()
    const answer = await request(signed.url, {
      method,
      headers: Object.fromEntries(signed.headers),
      body: body ?? null,
      headersTimeout: TIMEOUT_MS,
      bodyTimeout: TIMEOUT_MS,
      ...(signal && { signal }),
    }).catch((error: unknown) => {
      throw certificateError(error, url.origin) ?? error
    })
    const { statusCode: status, headers } = answer
    return { sent, answer: { status, headers, body: Buffer.from(await answer.body.arrayBuffer()) } }
  }

  #noteClock(answer: Answer): void {
    const note = clockNote(answer)
    if (note !== undefined && !this.#isClockNoted) this.#options.onNotice?.(note)
    this.#isClockNoted = note !== undefined
  }
}

const isSame = (a: Keys, b: Keys): boolean => JSON.stringify(a) === JSON.stringify(b)

/** Missing credentials are retried, because the credentials file may be partly written. */
const mayPass = (error: unknown): boolean =>
  !(error instanceof ArchiveError) || error.code === 'NO_KEYS' || (error instanceof Refusal && error.mayPass)

function certificateError(error: unknown, origin: string): ArchiveError | undefined {
  const { code = '', message } = error as NodeJS.ErrnoException
  if (UNKNOWN_CA.test(code))
    return new ArchiveError(
      'PLACE_FAILED',
      `the certificate of ${origin} is from a CA that this machine does not know (${message}). If the CA is your own, start with the ` +
        'variable NODE_EXTRA_CA_CERTS=FILE, a file with its certificate in PEM format',
      { cause: error },
    )
  if (!CERTIFICATE.test(code)) return undefined
  const now = new Date().toISOString()
  return new ArchiveError(
    'PLACE_FAILED',
    `the certificate of ${origin} is not valid here and now, ${now}: ${message}`,
    {
      cause: error,
    },
  )
}
