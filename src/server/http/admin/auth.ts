// Routes for accounts, roles and tokens. Only a token's hash is stored, so the token is returned only by the request
// that creates or registers it.
import { callNode } from '../../../api/call-node.ts'
import { ADMIN_ROLE, AUTH_LIMITS, checkAccount, checkMode, checkRole, type AuthChange } from '../../../api/auth.ts'
import { checkClientCommand } from '../../../api/command-validation.ts'
import type { AuthCommand } from '../../../api/commands.ts'
import { QuorateError } from '../../../api/errors.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import { DecodeError } from '../../../lib/bytes.ts'
import type { AuthReport, NodeFacade } from '../../../node/facade.ts'
import { nodeOf, respondWith, submit } from '../commands.ts'
import type { EndpointCall } from '../context.ts'
import { endpoint, jsonBody } from '../endpoint.ts'
import { credentialsOf, newToken } from '../parsing/credentials.ts'
import * as field from '../parsing/json-fields.ts'
import type { JsonObjectReader } from '../parsing/json-object.ts'
import * as param from '../parsing/parameters.ts'
import { timeoutMs } from '../parsing/query.ts'
import { DEFAULT_READ } from '../parsing/read-options.ts'

/** The name of the first administrator account. */
const FIRST_ACCOUNT = 'admin'

/** A request may supply a token, so that one token is valid on all shards. Only its format is checked. */
const TOKEN_FORMAT = /^qt_[\w-]{43}$/
const TOKEN_LENGTH_MAX = 256

interface TokenOptions {
  readonly note: string | undefined
  readonly ttl: number | undefined
  readonly token: string | undefined
}

const TOKEN_FIELDS: field.RequestFields<TokenOptions> = {
  note: field.text(AUTH_LIMITS.noteLengthMax),
  ttl: field.duration(1_000, WIRE_LIMITS.ttlMsMax, 'A duration such as "720h". By default the token never expires'),
  token: field.checked(
    field.text(TOKEN_LENGTH_MAX, {
      description:
        'A token of another shard, to register instead of a new one. Registering it again replaces its note and expiry. The token of another account is a CONFLICT, but of concurrent registrations the last one wins',
    }),
    (token) => TOKEN_FORMAT.test(token),
    'must be qt_ followed by 43 base64url characters, like a generated token',
  ),
}

const CHANGE = {
  permission: { byNode: 'the role admin' },
  changes: 'other',
  parameters: param.TIMEOUT,
  errors: [404],
} as const

export const authEndpoints = [
  endpoint({
    method: 'GET',
    path: '/v1/auth',
    operationId: 'getAuth',
    summary: 'Read accounts, roles, tokens and the mode',
    permission: 'admin',
    responses: { 200: 'AuthAnswer' },
    handle: (call) => call.responder.json(call.reply, 200, nodeOf(call).permissions()),
  }),
  endpoint({
    method: 'GET',
    path: '/v1/auth/self',
    operationId: 'getOwnAccount',
    summary: "Read the account and roles of the request's token",
    permission: 'none',
    responses: { 200: 'AuthSelfAnswer' },
    handle: (call) => respondWith(call, nodeOf(call).self()),
  }),
  endpoint({
    ...CHANGE,
    method: 'POST',
    path: '/v1/auth',
    operationId: 'changeAuth',
    summary: 'Change roles, accounts and the mode, and revoke tokens',
    body: { kind: 'json', name: 'AuthRequest', read: (document) => checked(() => changesIn(document)) },
    responses: { 200: { description: 'Changed', json: { type: 'object' } } },
    handle(call, changes) {
      const command = commandOf(changes)
      const enforces = changes.some((change) => change.kind === 'mode' && change.mode === 'enforce')
      const addsAccount = changes.some((change) => change.kind === 'account' && change.account !== null)
      const check = async (node: NodeFacade, withinMs: number): Promise<void> => {
        if (addsAccount) await checkInitialized(node, withinMs)
        if (enforces) await call.context.services.stores?.checkAllEnforce(node, withinMs)
      }
      update(call, command, {}, check(nodeOf(call), timeoutMs(call.query)))
    },
  }),
  endpoint({
    ...CHANGE,
    method: 'POST',
    path: '/v1/auth/init',
    operationId: 'initAuth',
    summary: 'Create the first administrator and enter permissive mode',
    permission: 'none',
    description: 'Fails if an account exists. Requests without a token remain allowed until permissions are enforced.',
    body: jsonBody('AuthInitRequest', TOKEN_FIELDS),
    responses: { 200: 'TokenAnswer' },
    handle(call, options) {
      const { change, response } = tokenFor(FIRST_ACCOUNT, options)
      const account: AuthChange = { kind: 'account', name: FIRST_ACCOUNT, account: { roles: [ADMIN_ROLE] } }
      update(call, commandOf([account, change, { kind: 'mode', mode: 'permissive' }], true), response)
    },
  }),
  endpoint({
    ...CHANGE,
    method: 'POST',
    path: '/v1/auth/tokens',
    operationId: 'createToken',
    summary: 'Create a token for an account',
    body: {
      ...jsonBody('TokenRequest', { account: field.required(field.text(AUTH_LIMITS.nameLengthMax)), ...TOKEN_FIELDS }),
      // Clients that were generated from a released description treat the body as optional.
      isRequired: false,
    },
    responses: { 200: 'TokenAnswer' },
    handle(call, options) {
      const { change, response } = tokenFor(options.account, options)
      const command = commandOf([change])
      const check = options.token === undefined ? undefined : checkOwner(nodeOf(call), response, timeoutMs(call.query))
      update(call, command, response, check)
    },
  }),
]

interface TokenOwner {
  readonly id: string
  readonly account: string
}

function commandOf(changes: readonly AuthChange[], isFirst = false): AuthCommand {
  const command: AuthCommand = { op: 'auth', isFirst, changes }
  checked(() => checkClientCommand(command))
  return command
}

/** Proposes the command once `check` has passed. */
function update(call: EndpointCall, command: AuthCommand, response: object, check?: Promise<unknown>): void {
  const start = (): void => submit(call, command, 'auth-changed', () => response)
  if (check === undefined) start()
  else call.responder.whenResolved(call.request, call.reply, check, start)
}

/**
 * Registering a token again for another account would give all its holders the permissions of that account. The check
 * guards against mistakes and is not atomic with the write.
 */
async function checkOwner(node: NodeFacade, { id, account }: TokenOwner, timeoutMs: number): Promise<void> {
  const owner = (await currentPermissions(node, timeoutMs)).tokens.find((token) => token.id === id)?.account
  if (owner !== undefined && owner !== account)
    throw new QuorateError('CONFLICT', `This token belongs to the account ${owner}. Omit token to create a new one.`)
}

/** Once an account exists, only an admin token can change accounts, so the first account must come with one. */
async function checkInitialized(node: NodeFacade, timeoutMs: number): Promise<void> {
  if ((await currentPermissions(node, timeoutMs)).accounts.length === 0)
    throw new QuorateError(
      'CONFLICT',
      'There is no administrator yet. Run quorate auth init before you create accounts.',
    )
}

/** This node may not have applied the latest change yet. */
async function currentPermissions(node: NodeFacade, timeoutMs: number): Promise<AuthReport> {
  await node.admit('admin')
  await callNode((done) => node.inspect({ ...DEFAULT_READ, timeoutMs }, () => undefined, done))
  return node.permissions()
}

function checked<T>(read: () => T): T {
  try {
    return read()
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error
    throw new QuorateError('BAD_REQUEST', `The body is not valid: ${error.message}.`)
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
  const grants = changes.flatMap((change) => (change.kind === 'role' ? (change.role?.grants ?? []) : []))
  if (!document.flag('all') && grants.some(({ prefix }) => prefix === ''))
    throw new QuorateError(
      'BAD_REQUEST',
      'A grant with the empty prefix covers every name. If that is intended, set all to true beside roles.',
    )
  if (mode !== undefined) changes.push({ kind: 'mode', mode: checkMode(mode) })
  if (changes.length === 0)
    throw new QuorateError('BAD_REQUEST', 'Nothing to change: specify mode, roles, accounts or revoke.')
  document.close()
  return changes
}

const isRemoved = ([, role]: [string, unknown]): boolean => role === null

function entriesOf(document: JsonObjectReader, name: string): [string, unknown][] {
  const value = document.value(name) ?? {}
  if (typeof value !== 'object' || Array.isArray(value)) throw document.error('must be an object keyed by name', name)
  return Object.entries(value)
}

function tokenFor(account: string, options: TokenOptions): { change: AuthChange; response: TokenOwner } {
  const { note = '', ttl: ttlMs = 0, token = newToken() } = options
  const { tokenId: id, hash } = credentialsOf(token)
  const createdAtMs = Date.now()
  const expiresInMs = ttlMs === 0 ? null : ttlMs
  const response = { token, id, account, expiresInMs }
  return { change: { kind: 'token', id, token: { account, hash, note, createdAtMs, ttlMs } }, response }
}
