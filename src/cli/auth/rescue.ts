// `quorate auth rescue`: creates an admin token, authenticating with the peer secret. Only the token's hash is sent to
// the node.
import { randomBytes } from 'node:crypto'
import { readSecretFileSync } from '../../secret-files.ts'
import { systemClock } from '../../system-clock.ts'
import { messageOf } from '../../lib/errors.ts'
import { credentialsOf, newToken } from '../../server/http/parsing/credentials.ts'
import { awaitLookup, discoverAsUnregistered, NoResponseError } from '../../transport/discovery.ts'
import { VERSION } from '../../version.ts'
import type { DataIo } from '../shared/data-io.ts'
import type { CommonOptions } from '../shared/data-options.ts'
import { CommandFailure, EXIT } from '../shared/output.ts'
import { runCommand, type CommandContext, type SelectedStore } from '../shared/run-command.ts'
import { applyToAll } from './all-shards.ts'
import { issueToken } from './auth.ts'
import { tokenPathOf } from './token-output.ts'
import { suggestedCommand } from '../shared/suggested-command.ts'
import { mayHaveChanged } from '../shared/outcome.ts'

const TIMEOUT_MS = 10_000

export interface RescueOptions extends CommonOptions {
  readonly peer: string
  readonly peerSecretFile: string
  readonly output?: string
}

/** Ignores QUORATE_TOKEN_FILE, because the token is lost. */
export const rescue = (io: DataIo, options: RescueOptions): Promise<void> =>
  runCommand(io, { ...options, tokenFile: undefined }, (context) => run(context, options), {
    acceptsShards: true,
    stopSignals: [],
  })

async function run({ io, shards }: CommandContext, options: RescueOptions): Promise<number> {
  try {
    const secret = readSecret(options.peerSecretFile)
    const token = newToken()
    const { tokenId: id, hash } = credentialsOf(token)
    const register = ({ offset, expected }: SelectedStore): Promise<void> =>
      registerAdminToken(
        options.peer.split(',').map((peer) => peerOf(peer, offset)),
        secret,
        { rescue: hash, ...(expected && { storeId: expected.identity.id! }) },
      )
    const { exitCode } = await issueToken(
      io,
      options,
      () => {
        const list = suggestedCommand({ ...options, tokenFile: tokenPathOf(options) ?? 'FILE' }, ['auth', 'list'])
        return `review "${list}" and revoke any token that may be compromised`
      },
      async () => {
        await register(shards[0]!)
        return { token, id, account: 'admin', expiresInMs: null }
      },
    )
    const remedy = 'add a machine of each shard to --peer, and run the command again'
    await applyToAll(shards.slice(1), register, { applied: shards.slice(0, 1), remedy })
    return exitCode
  } catch (error) {
    if (mayHaveChanged(io)) throw error
    const message = `cannot create an admin token: ${messageOf(error)}`
    if (error instanceof NoResponseError) throw new CommandFailure('UNAVAILABLE', EXIT.unavailable, message)
    if (error instanceof CommandFailure && error.code !== 'OUTPUT') throw error
    throw new CommandFailure('REJECTED', EXIT.notApplied, message)
  }
}

/** A store's peer port is that of `main` plus the store's offset. */
const peerOf = (peer: string, offset: number): string =>
  peer.replace(/(?<=:)\d+$/, (port) => `${Number(port) + offset}`)

function readSecret(file: string): string {
  const secret = readSecretFileSync(file).toString().trim()
  if (secret === '') throw new Error(`${file} is empty; it must contain the peer secret`)
  return secret
}

/** Tries the peers in order, because only the machines that host a store listen on its peer port. */
async function registerAdminToken(
  peers: readonly string[],
  secret: string,
  fields: Readonly<Record<string, string>>,
): Promise<void> {
  const request = { name: 'rescue', ...fields, createdAtMs: String(Date.now()) }
  try {
    await awaitLookup(peers[0]!)
    const response = await discoverAsUnregistered(handshakeOptions(secret), peers[0]!, request, TIMEOUT_MS)
    const rejection = (response as { readonly detail?: unknown }).detail
    if (typeof rejection === 'string') throw new Error(rejection)
  } catch (error) {
    if (!(error instanceof NoResponseError) || peers.length === 1) throw error
    await registerAdminToken(peers.slice(1), secret, fields)
  }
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
