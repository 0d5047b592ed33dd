// Translates the errors of the AWS SDK into errors that name a remedy. The SDK's error is never attached as the cause,
// because it holds the signed request.
import type { S3ServiceException } from '@aws-sdk/client-s3'
import { ArchiveError } from '../format/errors.ts'

/** What the SDK throws: an error of the service, of the network, or of a source of credentials. */
type SdkError = NodeJS.ErrnoException & Partial<Pick<S3ServiceException, '$metadata'>>

/** Something other than an S3 service has responded, such as a proxy or a web server. */
export class NotS3Error extends Error {
  override readonly name = 'NotS3Error'
  /** The SDK decides by this status whether to retry. */
  readonly $metadata: { readonly httpStatusCode: number }

  constructor(response: string, httpStatusCode = 200) {
    super(response)
    this.$metadata = { httpStatusCode }
  }
}

/** Statuses from 520 come from proxies. */
export const isTransient = ({ name, $metadata: { httpStatusCode: status = 0 } = {} }: SdkError): boolean =>
  name === 'OperationAborted' || status === 408 || status === 429 || (status >= 500 && status !== 501)

/** A failed request. */
export class S3Error extends ArchiveError {
  override readonly isCold: boolean
  /** Whether the service has rejected the request for a reason that a retry does not change. */
  readonly isRejection: boolean

  /**
   * @param request Completes "cannot …", as in "read a in s3://backups".
   * @param endpointAdvice Applies to the responses that a wrong URL of the bucket can cause.
   */
  constructor(request: string, error: SdkError, endpointAdvice?: string) {
    const status = error.$metadata?.httpStatusCode
    const isMissing = status === 404 && error.name !== 'NoSuchBucket' && !(error instanceof NotS3Error)
    const name = status === undefined || error instanceof NotS3Error ? error.code : error.name
    const reason = new Set([status && `status ${status}`, name, error.message.split('\n')[0]].filter(Boolean))
    const mayBeMisaddressed = /^(?:NotS3Error|NoSuchBucket|InvalidBucketName|AccessDenied)$/.test(error.name)
    const advice = isMissing ? '' : [adviceFor(error), mayBeMisaddressed && endpointAdvice].filter(Boolean).join('; ')
    const message = `cannot ${request} (${[...reason].join(', ')})${advice && `; ${advice}`}`
    super(isMissing ? 'MISSING_OBJECT' : 'PLACE_FAILED', message)
    this.isCold = error.name === 'InvalidObjectState'
    this.isRejection = status !== undefined && status >= 400 && status < 500 && !isTransient(error)
  }
}

/** By the code of the service or of Node.js. */
const ADVICE: readonly (readonly [RegExp, string])[] = [
  [/^NotS3Error$/, 'this is not the response of an S3 service, so check --backup-endpoint'],
  [
    /^InvalidObjectState$/,
    "the object is in an archival storage class. To use it, retrieve it with RestoreObject, and check the bucket's lifecycle rules",
  ],
  [
    /^(Expired|TokenRefreshRequired)/,
    'the temporary credentials have expired. Restart the node with new ones, or use a role, or a credentials file, which is reread for each request',
  ],
  [
    /^AccessDenied$/,
    'check the permissions of the credentials. A bucket with a KMS key needs kms:GenerateDataKey and kms:Decrypt, and a policy that demands an encryption header needs --backup-sse',
  ],
  [/^(SecondLevelDomain|PathStyle|VirtualHost)/, "give the bucket's own URL in --backup-endpoint"],
  [
    /^(SELF_SIGNED_CERT|DEPTH_ZERO_SELF_SIGNED|UNABLE_TO_(VERIFY|GET_ISSUER))/,
    'to trust a private CA, set NODE_EXTRA_CA_CERTS=FILE, where FILE contains its certificate in PEM format',
  ],
]

function adviceFor({ name, code = name, $metadata }: SdkError): string | undefined {
  const status = $metadata?.httpStatusCode ?? Infinity
  const general = status < 500 ? 'check the credentials, --backup-region and --backup-endpoint' : undefined
  return ADVICE.find(([pattern]) => pattern.test(code))?.[1] ?? general
}

/** Omits the SDK's message, which can quote a token, a URL with a password, or the credentials themselves. */
export function credentialsError({ name, code = name }: SdkError): never {
  throw new ArchiveError(
    'NO_KEYS',
    `cannot get S3 credentials (${code}). Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or write them to AWS_SHARED_CREDENTIALS_FILE or ~/.aws/credentials. ` +
      'With a role, check its trust policy, and on EKS delete a pod that is older than its role association. For details, run "aws sts get-caller-identity" in the same environment',
  )
}
