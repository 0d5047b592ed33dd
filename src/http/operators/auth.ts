// Routes for accounts, roles and tokens. A token appears only in the response to the request that creates it.
import type { FastifyReply, FastifyRequest } from 'fastify'
import { ADMIN_ROLE, AUTH_LIMITS, checkAccount, checkMode, checkRole } from '../../api/auth.ts'
import type { AuthChange } from '../../api/auth.ts'
import { checkClientCommand } from '../../api/client-command.ts'
import type { AuthCommand } from '../../api/commands.ts'
import { QuorateError } from '../../api/errors.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import { DecodeError } from '../../lib/bytes.ts'
import { propose, timeoutOf, unexpected, withJson } from '../commands.ts'
import type { Handler, HttpContext } from '../context.ts'
import { credentialsOf, newToken } from '../parsing/credentials.ts'
import type { JsonObject } from '../parsing/json-object.ts'
import { parseQuery } from '../parsing/query.ts'
import { queryOf } from '../parsing/target.ts'

export interface AuthRoutes {
  readonly list: Handler
  readonly change: Handler
  readonly init: Handler
  readonly self: Handler
  readonly createToken: Handler
}

/** The name of the first administrator account. */
const FIRST_ACCOUNT = 'admin'

export function authRoutes(context: HttpContext): AuthRoutes {
  const { edge } = context
  return {
    list(request, reply) {
      parseQuery(queryOf(request.originalUrl), [])
      const node = edge.nodeFor(request)
      edge.later(request, reply, node.admit('admin'), () => edge.json(reply, 200, node.permissions()))
    },

    self(request, reply) {
      parseQuery(queryOf(request.originalUrl), [])
      edge.later(request, reply, edge.nodeFor(request).self(), (found) => edge.json(reply, 200, found))
    },

    change(request, reply) {
      order(context, request, reply, (document) => ({ changes: changesIn(document), answer: {} }))
    },

    /** Requests without a token are still allowed afterwards. Enforcing permissions is a separate step. */
    init(request, reply) {
      order(context, request, reply, (document) => {
        const { change, answer } = tokenFor(FIRST_ACCOUNT, document)
        const account: AuthChange = { kind: 'account', name: FIRST_ACCOUNT, account: { roles: [ADMIN_ROLE] } }
        return { isFirst: true, changes: [account, change, { kind: 'mode', mode: 'permissive' }], answer }
      })
    },

    createToken(request, reply) {
      order(context, request, reply, (document) => {
        const account = document.text('account', AUTH_LIMITS.nameLengthMax)
        if (account === undefined) throw document.error('is missing', 'account')
        const { change, answer } = tokenFor(account, document)
        return { changes: [change], answer }
      })
    },
  }
}

interface Order {
  readonly isFirst?: boolean
  readonly changes: readonly AuthChange[]
  readonly answer: object
}

function order(
  context: HttpContext,
  request: FastifyRequest,
  reply: FastifyReply,
  read: (document: JsonObject) => Order,
): void {
  const timeout = timeoutOf(request.originalUrl)
  withJson(context, request, reply, {}, (document) => {
    const { isFirst = false, changes, answer } = checked(document, () => read(document))
    const command: AuthCommand = { op: 'auth', isFirst, changes }
    document.close()
    checked(document, () => checkClientCommand(command))
    propose(context.edge, request, reply, command, timeout, (result, extra) => {
      if (result.kind !== 'auth-changed') throw unexpected(result, command.op)
      context.edge.json(reply, 200, answer, result.revision, extra)
    })
  })
}

function checked<T>(document: JsonObject, read: () => T): T {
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
function changesIn(document: JsonObject): readonly AuthChange[] {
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

function entriesOf(document: JsonObject, name: string): [string, unknown][] {
  const value = document.value(name) ?? {}
  if (typeof value !== 'object' || Array.isArray(value)) throw document.error('must be an object keyed by name', name)
  return Object.entries(value)
}

function tokenFor(account: string, document: JsonObject): { change: AuthChange; answer: object } {
  const note = document.text('note', AUTH_LIMITS.noteLengthMax) ?? ''
  const ttlMs = document.duration('ttl', 1_000, WIRE_LIMITS.ttlMsMax) ?? 0
  const token = newToken()
  const { tokenId: id, hash } = credentialsOf(token)
  const createdAtMs = Date.now()
  const expiresInMs = ttlMs === 0 ? null : ttlMs
  return {
    change: { kind: 'token', id, token: { account, hash, note, createdAtMs, ttlMs } },
    answer: { token, id, account, expiresInMs },
  }
}
