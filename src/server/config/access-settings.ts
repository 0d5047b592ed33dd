// Settings for the initial admin token and the audit log. Part of the schema in settings.ts.

export const ACCESS_SETTINGS = {
  'admin-token-file': {
    type: 'string',
    minLength: 1,
    kind: 'path',
    group: 'common',
    placeholder: 'PATH',
    description:
      'file with the initial admin token. In an empty store, permissions are enforced immediately; otherwise requests without a token are still allowed',
  },
  'audit-file': {
    type: 'string',
    minLength: 1,
    kind: 'path',
    group: 'common',
    placeholder: 'PATH',
    description: 'write an audit trail of changes and rejected requests to this file',
  },
} as const
