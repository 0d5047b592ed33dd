// `quorate auth rescue`: creates an admin token, authenticating with the peer secret. Only the token's hash is sent to
// the node.
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import type { NewToken } from '../../client/index.ts'
import { credentialsOf, newToken } from '../../server/http/parsing/credentials.ts'
import { discoverAsUnregistered, NoResponseError } from '../../transport/discovery.ts'
import { systemClock } from '../../server/start-node.ts'
import { VERSION } from '../../version.ts'
import { write } from '../shared/data-io.ts'
import type { DataIo } from '../shared/data-io.ts'
import { EXIT } from '../shared/output.ts'
import { issueToken } from './auth.ts'

const TIMEOUT_MS = 10_000

export interface RescueOptions {
  readonly peer: string
  readonly peerSecretFile: string
  readonly output?: string
}

export async function rescue(io: DataIo, { peer, peerSecretFile, ...options }: RescueOptions): Promise<void> {
  try {
    const secret = readSecret(peerSecretFile)
    await issueToken(io, options, 'review "quorate auth list" and revoke any token that may be compromised', () =>
      requestAdminToken(peer, secret),
    )
    io.exitWith(EXIT.ok)
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error)
    await write(io.stderr, `error: cannot create an admin token: ${reason}\n`)
    io.exitWith(error instanceof NoResponseError ? EXIT.unavailable : EXIT.notApplied)
  }
}

function readSecret(file: string): string {
  const secret = readFileSync(file, 'utf8').trim()
  if (secret === '') throw new Error(`${file} is empty; it must contain the peer secret`)
  return secret
}

async function requestAdminToken(peer: string, secret: string): Promise<NewToken> {
  const token = newToken()
  const { tokenId: id, hash } = credentialsOf(token)
  const request = { name: 'rescue', rescue: hash, createdAtMs: String(Date.now()) }
  const response = await discoverAsUnregistered(handshakeOptions(secret), peer, request, TIMEOUT_MS)
  const rejection = (response as { readonly detail?: unknown }).detail
  if (typeof rejection === 'string') throw new Error(rejection)
  return { token, id, account: 'admin', expiresInMs: null }
}

const handshakeOptions = (secret: string) => ({
  name: 'rescue',
  version: VERSION,
  secrets: [secret],
  clock: systemClock,
  logger: { debug: noop, info: noop, warn: noop, error: noop },
  random: randomBytes,
})

const noop = (): void => {}
