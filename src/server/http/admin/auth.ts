// Routes for accounts, roles and tokens. Only a token's hash is stored, so the token is returned only by the request
// that creates or registers it.
import { callNode } from '../../../api/call-node.ts'
import { ADMIN_ROLE, AUTH_LIMITS, checkAccount, checkMode, checkRole, type AuthChange } from '../../../api/auth.ts'
import { checkClientCommand } from '../../../api/command-validation.ts'
import type { AuthCommand } from '../../../api/commands.ts'
import { QuorateError } from '../../../api/errors.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import { DecodeError } from '../../../lib/bytes.ts'
import type { NodeFacade } from '../../../node/facade.ts'
import { propose, timeoutOf, unexpected, withJson } from '../commands.ts'
import type { RouteHandler, HttpContext } from '../context.ts'
import { credentialsOf, newToken } from '../parsing/credentials.ts'
import type { JsonObjectReader } from '../parsing/json-object.ts'
import { parseQuery } from '../parsing/query.ts'
import { DEFAULT_READ } from '../parsing/read-options.ts'
import { queryOf } from '../parsing/target.ts'
import type { HttpReply, HttpRequest } from '../exchange.ts'
import type { StoreService } from '../store-service.ts'

export interface AuthRoutes {
  readonly list: RouteHandler
  readonly change: RouteHandler
  readonly init: RouteHandler
  readonly self: RouteHandler
  readonly createToken: RouteHandler
}

/** The name of the first administrator account. */
const FIRST_ACCOUNT = 'admin'

/** A request may supply a token, so that one token is valid on all shards. Only its format is checked. */
const TOKEN_FORMAT = /^qt_[\w-]{43}$/
const TOKEN_LENGTH_MAX = 256

export function authRoutes(context: HttpContext, stores: StoreService | undefined): AuthRoutes {
  const { responder } = context
  return {
    list(request, reply) {
      parseQuery(queryOf(request.target), [])
      const node = responder.nodeFor(request)
      responder.whenResolved(request, reply, node.admit('admin'), () => responder.json(reply, 200, node.permissions()))
    },

    self(request, reply) {
      parseQuery(queryOf(request.target), [])
      responder.whenResolved(request, reply, responder.nodeFor(request).self(), (found) =>
        responder.json(reply, 200, found),
      )
    },

    change(request, reply) {
      proposeAuthUpdate(context, request, reply, (document) => ({ changes: changesIn(document), response: {} }), stores)
    },

    /** Creates the first administrator. Requests without a token remain allowed until permissions are enforced. */
    init(request, reply) {
      proposeAuthUpdate(context, request, reply, (document) => {
        const { change, response } = tokenFor(FIRST_ACCOUNT, document)
        const account: AuthChange = { kind: 'account', name: FIRST_ACCOUNT, account: { roles: [ADMIN_ROLE] } }
        return { isFirst: true, changes: [account, change, { kind: 'mode', mode: 'permissive' }], response }
      })
    },

    createToken(request, reply) {
      proposeAuthUpdate(context, request, reply, (document) => {
        const account = document.text('account', AUTH_LIMITS.nameLengthMax)
        if (account === undefined) throw document.error('is missing', 'account')
        const { change, response } = tokenFor(account, document)
        const isSupplied = document.value('token') !== undefined
        return { changes: [change], response, supplied: isSupplied ? response : undefined }
      })
    },
  }
}

interface AuthUpdate {
  readonly isFirst?: boolean
  readonly changes: readonly AuthChange[]
  readonly response: object
  /** Set if the request registers an existing token. */
  readonly supplied?: TokenOwner | undefined
}

interface TokenOwner {
  readonly id: string
  readonly account: string
}

function proposeAuthUpdate(
  context: HttpContext,
  request: HttpRequest,
  reply: HttpReply,
  read: (document: JsonObjectReader) => AuthUpdate,
  stores?: StoreService,
): void {
  const timeout = timeoutOf(request.target)
  withJson(context, request, reply, {}, (document) => {
    const { isFirst = false, changes, response, supplied } = checked(document, () => read(document))
    const command: AuthCommand = { op: 'auth', isFirst, changes }
    document.close()
    checked(document, () => checkClientCommand(command))
    const { responder } = context
    const submit = (): void =>
      propose(responder, request, reply, command, timeout, (result, extra) => {
        if (result.kind !== 'auth-changed') throw unexpected(result, command.op)
        responder.json(reply, 200, response, result.revision, extra)
      })
    const node = responder.nodeFor(request)
    const enforces = changes.some((change) => change.kind === 'mode' && change.mode === 'enforce')
    if (stores !== undefined && enforces)
      responder.whenResolved(request, reply, stores.checkAllEnforce(node, timeout), submit)
    else if (supplied !== undefined) responder.whenResolved(request, reply, checkOwner(node, supplied, timeout), submit)
    else submit()
  })
}

/**
 * Registering a token again for another account would give all its holders the permissions of that account. The check
 * guards against mistakes and is not atomic with the write.
 */
async function checkOwner(node: NodeFacade, { id, account }: TokenOwner, timeoutMs: number): Promise<void> {
  await node.admit('admin')
  // This node may not have applied the earlier registration yet.
  await callNode((done) => node.inspect({ ...DEFAULT_READ, timeoutMs }, () => undefined, done))
  const owner = node.permissions().tokens.find((token) => token.id === id)?.account
  if (owner !== undefined && owner !== account)
    throw new QuorateError('CONFLICT', `This token belongs to the account ${owner}. Omit token to create a new one.`)
}

function checked<T>(document: JsonObjectReader, read: () => T): T {
  try {
    return read()
  } catch (error) {
    throw error instanceof DecodeError ? document.error(`is not valid: ${error.message}`) : error
  }
}

/**
 * Parses changes to roles and accounts, keyed by name; null removes one. Roles are created before accounts are updated
 * and removed afterwards, so one request can both assign a new role and drop an old one.
 */
function changesIn(document: JsonObjectReader): readonly AuthChange[] {
  const mode = document.value('mode')
  const roles = entriesOf(document, 'roles')
  const accounts = entriesOf(document, 'accounts')
  const revoked = document.value('revoke') ?? []
  if (!Array.isArray(revoked)) throw document.error('must be a list of token ids', 'revoke')
  const changes: AuthChange[] = [
    ...roles
      .filter((role) => !isRemoved(role))
      .map(([name, role]): AuthChange => ({ kind: 'role', name, role: checkRole(role) })),
    ...accounts.map(([name, account]): AuthChange => {
      return { kind: 'account', name, account: account === null ? null : checkAccount(account) }
    }),
    ...roles.filter(isRemoved).map(([name]): AuthChange => ({ kind: 'role', name, role: null })),
    ...[...new Set<string>(revoked)].map((id): AuthChange => ({ kind: 'token', id, token: null })),
  ]
  if (mode !== undefined) changes.push({ kind: 'mode', mode: checkMode(mode) })
  if (changes.length === 0)
    throw new QuorateError('BAD_REQUEST', 'Nothing to change: specify mode, roles, accounts or revoke.')
  return changes
}

const isRemoved = ([, role]: [string, unknown]): boolean => role === null

function entriesOf(document: JsonObjectReader, name: string): [string, unknown][] {
  const value = document.value(name) ?? {}
  if (typeof value !== 'object' || Array.isArray(value)) throw document.error('must be an object keyed by name', name)
  return Object.entries(value)
}

function tokenFor(account: string, document: JsonObjectReader): { change: AuthChange; response: TokenOwner } {
  const note = document.text('note', AUTH_LIMITS.noteLengthMax) ?? ''
  const ttlMs = document.duration('ttl', 1_000, WIRE_LIMITS.ttlMsMax) ?? 0
  const token = document.text('token', TOKEN_LENGTH_MAX) ?? newToken()
  if (!TOKEN_FORMAT.test(token))
    throw document.error('must be qt_ followed by 43 base64url characters, like a generated token', 'token')
  const { tokenId: id, hash } = credentialsOf(token)
  const createdAtMs = Date.now()
  const expiresInMs = ttlMs === 0 ? null : ttlMs
  const response = { token, id, account, expiresInMs }
  return { change: { kind: 'token', id, token: { account, hash, note, createdAtMs, ttlMs } }, response }
}
