// Settings for the initial admin token and the audit log. Part of the schema in settings.ts.

export const ACCESS_SETTINGS = {
  'admin-token-file': {
    type: 'string',
    minLength: 1,
    kind: 'path',
    group: 'common',
    placeholder: 'PATH',
    description:
      'file with a token for the first administrator. In an empty store it is needed at once; otherwise requests without one still pass',
  },
  'audit-file': {
    type: 'string',
    minLength: 1,
    kind: 'path',
    group: 'common',
    placeholder: 'PATH',
    description: 'write who has changed what, and what was refused, to this file',
  },
} as const
