// Sends the requests of the AWS SDK, and reads each response completely before the SDK sees it. The SDK therefore also
// retries an interrupted download, and never parses the page of a proxy.
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { ConfiguredRetryStrategy } from '@smithy/core/retry'
import { NodeHttpHandler } from '@smithy/node-http-handler'
import type { RetryErrorInfo, StandardRetryToken } from '@smithy/types'
import { withoutToken } from '../../lib/secrets.ts'
import { isTransient, NotS3Error } from './s3-errors.ts'

const TIMEOUT_MS = 60_000
/** No backup object and no response of an S3 service starts like this. */
const WEB_PAGE = /^\s*<(?:!doctype html|!--|html|head|body)/i

/** Also retries the temporary failures that the SDK takes for permanent ones. */
export class TransientRetries extends ConfiguredRetryStrategy {
  override refreshRetryTokenForRetry(token: StandardRetryToken, info: RetryErrorInfo): Promise<StandardRetryToken> {
    const isRetried = info.error !== undefined && isTransient(info.error)
    return super.refreshRetryTokenForRetry(token, isRetried ? { ...info, errorType: 'TRANSIENT' } : info)
  }
}

export class CheckedHttpHandler extends NodeHttpHandler {
  readonly #signal: AbortSignal | undefined

  /** @param signal Aborts all requests, including those for credentials, to which the SDK passes no signal. */
  constructor(signal: AbortSignal | undefined) {
    super({ connectionTimeout: TIMEOUT_MS, socketTimeout: TIMEOUT_MS })
    this.#signal = signal
  }

  override async handle(request: Parameters<NodeHttpHandler['handle']>[0]): ReturnType<NodeHttpHandler['handle']> {
    const { response } = await super.handle(request, this.#signal && { abortSignal: this.#signal })
    let body = await buffer(response.body as Readable)
    // Some proxies quote the request in their errors.
    if (response.statusCode >= 300)
      body = Buffer.from(withoutToken(body.toString(), request.headers['x-amz-security-token']))
    const head = body.toString('utf8', 0, 16_384)
    if (WEB_PAGE.test(head)) {
      const title = /<title[^>]*>([^<]{1,100})/i.exec(head)?.[1]?.trim()
      throw new NotS3Error(title ? `the web page "${title}"` : 'a web page', response.statusCode)
    }
    response.body = Readable.from([body], { objectMode: false })
    return { response }
  }
}
