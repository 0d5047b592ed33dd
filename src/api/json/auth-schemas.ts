// JSON schemas for accounts, roles and tokens. Their TypeScript types and validation are in ../auth.ts.
import { Type } from 'typebox'
import { closed, count, literals, orNull } from './schema-parts.ts'

const Mode = literals('off', 'permissive', 'enforce')
const Name = Type.String({ maxLength: 64, pattern: '^[A-Za-z0-9][A-Za-z0-9_.@-]*$' })
const TokenId = Type.String({ pattern: '^[0-9a-f]{16}$' })

const Grant = Type.Object(
  {
    key: Type.Optional(Type.String({ description: 'One key, lock or election' })),
    prefix: Type.Optional(Type.String({ description: 'All names with this prefix; empty matches everything' })),
    allow: Type.Array(literals('read', 'write', 'lock')),
  },
  { ...closed, description: 'Either a key or a prefix' },
)
const ClusterRights = Type.Array(literals('status', 'metrics', 'backup', 'admin'))
const role = { grants: Type.Array(Grant), cluster: ClusterRights }
const roles = Type.Array(Name)

export const AuthRequest = Type.Object(
  {
    mode: Type.Optional(Mode),
    roles: Type.Optional(
      Type.Record(
        Type.String(),
        orNull(Type.Object({ grants: Type.Optional(role.grants), cluster: Type.Optional(role.cluster) }, closed)),
        { description: 'Roles by name. Null removes a role' },
      ),
    ),
    accounts: Type.Optional(
      Type.Record(Type.String(), orNull(Type.Object({ roles }, closed)), {
        description: 'Accounts by name. Null removes an account and its tokens',
      }),
    ),
    revoke: Type.Optional(Type.Array(TokenId, { description: 'Ids of the tokens to revoke' })),
  },
  { ...closed, description: 'The changes are applied atomically' },
)

const tokenOptions = {
  token: Type.Optional(
    Type.String({ description: 'A token that another shard has issued. It is registered instead of a new one' }),
  ),
  note: Type.Optional(Type.String({ maxLength: 200 })),
  ttl: Type.Optional(
    Type.Union([Type.String(), Type.Integer()], {
      description: 'A duration such as "720h". By default the token never expires',
    }),
  ),
}
export const AuthInitRequest = Type.Object(tokenOptions, closed)
export const TokenRequest = Type.Object({ account: Name, ...tokenOptions }, closed)

const expiresInMs = orNull(count('Time until expiry in milliseconds; null if the token never expires'))

export const TokenAnswer = Type.Object(
  {
    token: Type.String({ description: 'The token itself. It is returned only once' }),
    id: TokenId,
    account: Name,
    expiresInMs,
  },
  closed,
)

export const AuthAnswer = Type.Object(
  {
    mode: Mode,
    roles: Type.Array(Type.Object({ name: Name, ...role }, closed)),
    accounts: Type.Array(Type.Object({ name: Name, roles }, closed)),
    tokens: Type.Array(
      Type.Object(
        {
          id: TokenId,
          account: Name,
          note: Type.String(),
          createdAtMs: count('Unix time in milliseconds'),
          expiresInMs,
        },
        closed,
      ),
    ),
    missing: Type.Array(
      Type.Object(
        {
          account: Type.String({ description: 'Empty for requests without a valid token' }),
          needs: literals('token', 'read', 'write', 'lock', 'cluster'),
          on: orNull(
            Type.String({
              description: 'The key or lock prefix, or the cluster permission. Null if the token was missing',
            }),
          ),
          count: count('Number of requests'),
          agoMs: count('Milliseconds since the last such request'),
        },
        closed,
      ),
      { description: 'Requests that this node allowed in permissive mode but would deny in enforce mode' },
    ),
  },
  closed,
)

export const AuthSelfAnswer = Type.Object(
  {
    mode: Mode,
    account: Type.String({ description: 'Empty without a valid token' }),
    tokenId: orNull(TokenId),
    roles,
  },
  closed,
)
