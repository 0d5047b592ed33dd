// Selects the service that issues temporary credentials for a role, from the standard AWS variables. It does no I/O.
import { withoutSecrets } from '../../lib/secrets.ts'
import { ArchiveError } from '../format/errors.ts'
import { awsDomain } from './s3-address.ts'
import { parseUrl } from '../../lib/url.ts'

/** Returns the first of these environment variables that is not empty. */
export type ReadVariable = (...names: string[]) => string | undefined

/** AWS STS, which exchanges the token in a file for credentials (AssumeRoleWithWebIdentity). */
interface WebIdentityIssuer {
  readonly kind: 'web identity'
  readonly url: string
  readonly tokenFile: string
  readonly roleArn: string
  readonly sessionName: string
}

/** The agent of ECS or of EKS Pod Identity. */
interface ContainerIssuer {
  readonly kind: 'container'
  readonly url: string
  /** Takes precedence over `token`. */
  readonly tokenFile: string | undefined
  readonly token: string | undefined
}

export type RoleIssuer = WebIdentityIssuer | ContainerIssuer

const ECS_AGENT = '169.254.170.2'
/** As in the AWS SDKs, only these hosts and loopback addresses may receive a token over plain HTTP. */
const AGENT_HOSTS: ReadonlySet<string> = new Set([ECS_AGENT, '169.254.170.23', '[fd00:ec2::23]'])
const LOOPBACK = /^(localhost|127(\.\d+){3}|\[::1\])$/

/** Returns undefined unless the variables of a role are set. Throws if they are incomplete or invalid. */
export function roleIssuerOf(variable: ReadVariable, bucketRegion: string): RoleIssuer | undefined {
  const tokenFile = variable('AWS_WEB_IDENTITY_TOKEN_FILE')
  if (tokenFile !== undefined) {
    const roleArn = variable('AWS_ROLE_ARN')
    if (roleArn === undefined) throw invalid('AWS_WEB_IDENTITY_TOKEN_FILE also needs AWS_ROLE_ARN')
    const sessionName = variable('AWS_ROLE_SESSION_NAME') ?? 'quorate'
    return { kind: 'web identity', url: stsUrl(variable, bucketRegion), tokenFile, roleArn, sessionName }
  }
  const url = containerUrl(variable)
  if (url === undefined) return undefined
  return {
    kind: 'container',
    url,
    tokenFile: variable('AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE'),
    token: variable('AWS_CONTAINER_AUTHORIZATION_TOKEN'),
  }
}

/** Prefers the machine's own region, because a private network may reach no other. */
function stsUrl(variable: ReadVariable, bucketRegion: string): string {
  const region = variable('AWS_REGION', 'AWS_DEFAULT_REGION') ?? bucketRegion
  const url = variable('AWS_ENDPOINT_URL_STS', 'AWS_ENDPOINT_URL') ?? `https://sts.${region}.${awsDomain(region)}`
  if (isWebUrl(url)) return url
  throw invalid(
    `the STS endpoint ${withoutSecrets(url)} must be a URL such as https://sts.example.com; set AWS_ENDPOINT_URL_STS`,
  )
}

/** The path identifies the task to the agent, so no message may contain it. */
function containerUrl(variable: ReadVariable): string | undefined {
  const path = variable('AWS_CONTAINER_CREDENTIALS_RELATIVE_URI')
  if (path?.startsWith('/') === false) throw invalid('AWS_CONTAINER_CREDENTIALS_RELATIVE_URI must start with a slash')
  if (path !== undefined) return `http://${ECS_AGENT}${path}`
  const url = variable('AWS_CONTAINER_CREDENTIALS_FULL_URI')
  if (url === undefined) return undefined
  if (!isWebUrl(url)) throw invalid('AWS_CONTAINER_CREDENTIALS_FULL_URI must be an http:// or https:// URL')
  const { protocol, hostname } = new URL(url)
  if (protocol === 'https:' || AGENT_HOSTS.has(hostname) || LOOPBACK.test(hostname)) return url
  throw invalid(
    `AWS_CONTAINER_CREDENTIALS_FULL_URI must use HTTPS, because ${hostname} is neither a loopback address nor the agent of ECS or EKS`,
  )
}

const isWebUrl = (text: string): boolean => /^https?:\/\//.test(text) && parseUrl(text) !== undefined

const invalid = (message: string): ArchiveError => new ArchiveError('NO_KEYS', message)
