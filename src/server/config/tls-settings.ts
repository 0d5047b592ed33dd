// Settings for HTTPS. Part of the schema in settings.ts.

export const TLS_SETTINGS = {
  'tls-cert': {
    type: 'string',
    minLength: 1,
    kind: 'path',
    group: 'tls',
    placeholder: 'FILE',
    description:
      "PEM file with this node's certificate, followed by any intermediates. Reloaded within seconds when it changes",
    shownDefault: 'plain HTTP only',
  },
  'tls-key': {
    type: 'string',
    minLength: 1,
    kind: 'path',
    group: 'tls',
    placeholder: 'FILE',
    description: 'PEM file with the private key, without a passphrase',
  },
  'tls-client-ca': {
    type: 'string',
    minLength: 1,
    kind: 'path',
    group: 'tls',
    placeholder: 'FILE',
    description: 'require a client certificate from a CA in this file for HTTPS requests, except health checks',
    shownDefault: 'clients need no certificate',
  },
  'tls-client-account': {
    type: 'string',
    enum: ['none', 'common-name'],
    default: 'none',
    kind: 'text',
    group: 'tls',
    placeholder: 'MODE',
    description: 'common-name: a request without a token uses the account named by its client certificate',
  },
  tls: {
    type: 'string',
    enum: ['accept', 'require'],
    kind: 'text',
    group: 'tls',
    placeholder: 'MODE',
    description: 'accept: serve HTTPS and plain HTTP on the same port, for migration. require: serve only HTTPS',
    default: 'accept',
  },
} as const
