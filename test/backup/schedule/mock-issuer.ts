// A mock of AWS STS and of the credential agents of ECS and EKS, on loopback. It issues credentials for a mock S3
// service, which then rejects all earlier ones.
import { writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { onTestFinished } from 'vitest'
import { KEYS, type Fault, type MockS3 } from './mock-s3.ts'
import { temporaryDirectory } from './test-source.ts'

const ROLE_ARN = 'arn:aws:iam::123456789012:role/backups'
const LIFETIME_MS = 3_600_000
const AGENT_PATH = '/v1/credentials'

export class MockIssuer {
  readonly tokenFile = join(temporaryDirectory(), 'token')
  /** Applies to every request until it is cleared. */
  fault: Fault | undefined
  requests = 0
  accessKeyId = KEYS.accessKeyId
  /** Keeps earlier credentials valid, as several processes need. */
  reusesCredentials = false
  token = ''
  endpoint = ''
  readonly #s3: MockS3

  private constructor(s3: MockS3) {
    this.#s3 = s3
    this.rotateToken('first.token/+')
  }

  static async start(s3: MockS3): Promise<MockIssuer> {
    const mock = new MockIssuer(s3)
    const server = createServer((request, response) => {
      void text(request).then((body) => mock.#serve(request, response, new URLSearchParams(body)))
    })
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    onTestFinished(() => {
      server.closeAllConnections()
      server.close()
    })
    mock.endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    return mock
  }

  rotateToken(token: string): void {
    this.token = token
    writeFileSync(this.tokenFile, `${token}\n`)
  }

  /** The variables that select this mock. */
  variables(kind: 'web identity' | 'container'): Record<string, string> {
    return kind === 'web identity'
      ? { AWS_WEB_IDENTITY_TOKEN_FILE: this.tokenFile, AWS_ROLE_ARN: ROLE_ARN, AWS_ENDPOINT_URL_STS: this.endpoint }
      : {
          AWS_CONTAINER_CREDENTIALS_FULL_URI: this.endpoint + AGENT_PATH,
          AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: this.tokenFile,
        }
  }

  #serve(request: IncomingMessage, response: ServerResponse, form: URLSearchParams): void {
    this.requests++
    const nowMs = Date.now()
    response.setHeader('Date', new Date(nowMs).toUTCString())
    if (this.fault?.(request, response) === 'served') return
    const isAgent = request.method === 'GET' && request.url === AGENT_PATH
    const token = isAgent ? request.headers.authorization : form.get('WebIdentityToken')
    if (token !== this.token || !(isAgent || isAssumeRole(request, form))) {
      const error = { Code: 'AccessDenied', Message: `Not authorized: ${token}` }
      response.writeHead(403)
      response.end(isAgent ? JSON.stringify(error) : xml('ErrorResponse', { Error: error }))
      return
    }
    if (!this.reusesCredentials) this.#s3.sessionToken = `session-${this.requests}`
    const Expiration = new Date(nowMs + LIFETIME_MS).toISOString()
    const keys = { AccessKeyId: this.accessKeyId, SecretAccessKey: KEYS.secretAccessKey, Expiration }
    const Credentials = { ...keys, SessionToken: this.#s3.sessionToken }
    response.end(
      isAgent
        ? JSON.stringify({ ...keys, Token: this.#s3.sessionToken })
        : xml('AssumeRoleWithWebIdentityResponse', { AssumeRoleWithWebIdentityResult: { Credentials } }),
    )
  }
}

const isAssumeRole = ({ method, headers }: IncomingMessage, form: URLSearchParams): boolean =>
  method === 'POST' &&
  headers['content-type'] === 'application/x-www-form-urlencoded' &&
  form.get('Action') === 'AssumeRoleWithWebIdentity' &&
  form.get('Version') === '2011-06-15' &&
  form.get('RoleArn') === ROLE_ARN &&
  /^[\w+=,.@-]{2,64}$/.test(form.get('RoleSessionName') ?? '')

function xml(name: string, content: string | object): string {
  const inner = typeof content === 'string' ? [content] : Object.entries(content).map((child) => `\n${xml(...child)}`)
  return `<${name}>${inner.join('')}</${name}>`
}
