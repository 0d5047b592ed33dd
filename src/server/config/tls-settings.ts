// Settings for HTTPS. Part of the schema in settings.ts.

export const TLS_SETTINGS = {
  'tls-cert': {
    type: 'string',
    minLength: 1,
    kind: 'path',
    group: 'tls',
    placeholder: 'FILE',
    description:
      "this node's certificate for clients, then those between it and its CA, in PEM. Changes are noticed within seconds",
    shownDefault: 'plain HTTP only',
  },
  'tls-key': {
    type: 'string',
    minLength: 1,
    kind: 'path',
    group: 'tls',
    placeholder: 'FILE',
    description: 'the private key of the certificate, in PEM without a pass phrase',
  },
  'tls-client-ca': {
    type: 'string',
    minLength: 1,
    kind: 'path',
    group: 'tls',
    placeholder: 'FILE',
    description: 'requests over https need a client certificate from a CA in this file, except health checks',
    shownDefault: 'clients need no certificate',
  },
  'tls-client-account': {
    type: 'string',
    enum: ['none', 'common-name'],
    default: 'none',
    kind: 'text',
    group: 'tls',
    placeholder: 'MODE',
    description: 'common-name: a request without a token uses the account that its client certificate names',
  },
  tls: {
    type: 'string',
    enum: ['accept', 'require'],
    kind: 'text',
    group: 'tls',
    placeholder: 'MODE',
    description: 'accept: https and plain HTTP on the same port, to change from one to the other. require: https only',
    default: 'accept',
  },
} as const
