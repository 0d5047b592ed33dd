// The client options and environment variables that can carry a secret, each with its kind.

export const SECRET_OPTIONS = {
  endpoints: 'url',
  token: 'value',
  tokenFile: 'file',
  'tls.ca': 'file',
  'tls.cert': 'file',
  'tls.key': 'file',
} as const

export const SECRET_VARIABLES = {
  AWS_SECRET_ACCESS_KEY: 'value',
  AWS_SESSION_TOKEN: 'value',
  AWS_SHARED_CREDENTIALS_FILE: 'file',
  AWS_WEB_IDENTITY_TOKEN_FILE: 'file',
  AWS_CONTAINER_AUTHORIZATION_TOKEN: 'value',
  AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: 'file',
  AWS_CONTAINER_CREDENTIALS_FULL_URI: 'url',
  AWS_ENDPOINT_URL: 'url',
  AWS_ENDPOINT_URL_S3: 'url',
  AWS_ENDPOINT_URL_STS: 'url',
}
