// Reads the secret shared by all nodes from an environment variable or a file. There is no flag for it, because other
// users can see a process's arguments.
import { messageOf } from '../../lib/errors.ts'
import { readSecretFileSync } from '../../secret-files.ts'
import { encodingOf } from '../../lib/file-text.ts'
import type { MergedSettings } from './sources.ts'
import type { ConfigInput } from './settings.ts'

export interface PeerSecret {
  /** The secret, with surrounding whitespace removed. It must never be logged or transmitted. */
  readonly secret: string | undefined
  /** A second secret that is accepted from peers during rotation. */
  readonly also?: string | undefined
  /** Whether a secret is configured, even an invalid one. */
  readonly isGiven: boolean
  readonly problems: readonly string[]
  readonly warnings: readonly string[]
}

/** Returns the accepted secrets, if any. The node authenticates itself with the first. */
export const peerSecrets = (config: {
  readonly peerSecret: string | undefined
  readonly peerSecretAlso?: string | undefined
}): readonly string[] => [config.peerSecret, config.peerSecretAlso].filter((secret) => secret !== undefined)

/** A shorter secret could be brute-forced from a recorded handshake. */
const CHARACTERS_ADVISED = 16
const CHARACTERS_MAX = 1_024

/** The default of docker-compose.yml. */
const PUBLIC_SECRET = 'change-me-this-default-is-public'

const VARIABLE = 'QUORATE_PEER_SECRET'
const FILE_VARIABLE = 'QUORATE_PEER_SECRET_FILE'

/** Reads the secret and, if configured, the second accepted secret. */
export function readPeerSecrets(settings: MergedSettings, env: ConfigInput['env']): PeerSecret {
  const own = readPeerSecret(settings, env)
  const path = settings.values['other-peer-secret-file']
  if (path === undefined) return own
  const from = settings.sourceOf('other-peer-secret-file')
  const also = own.isGiven
    ? readSecretFile(path, from)
    : invalid(`${from} sets a second secret, but the first one is missing (--peer-secret-file or ${VARIABLE})`)
  return {
    ...own,
    also: also.secret,
    problems: [...own.problems, ...also.problems],
    warnings: [...own.warnings, ...also.warnings],
  }
}

/** A flag overrides an environment variable, which overrides the config file. Setting both variables is an error. */
function readPeerSecret(settings: MergedSettings, env: ConfigInput['env']): PeerSecret {
  const path = settings.values['peer-secret-file']
  const pathFrom = settings.sourceOf('peer-secret-file')
  // As for all settings, an empty variable is treated as unset.
  const variable = env[VARIABLE] || undefined
  if (variable !== undefined && pathFrom === FILE_VARIABLE) {
    return invalid(`${VARIABLE} and ${FILE_VARIABLE} are both set; remove one of them`)
  }
  if (path !== undefined && (variable === undefined || pathFrom.startsWith('--'))) return readSecretFile(path, pathFrom)
  if (variable !== undefined) return checked(variable.trim(), VARIABLE)
  return { secret: undefined, isGiven: !settings.isMissing('peer-secret-file'), problems: [], warnings: [] }
}

function readSecretFile(path: string, from: string): PeerSecret {
  let bytes: Buffer
  try {
    bytes = readSecretFileSync(path)
  } catch (error) {
    return invalid(`${from} cannot be read: ${messageOf(error)}`)
  }
  const source = `${from} (${path})`
  const found = checked(secretOf(bytes), source)
  return { ...found, warnings: [...found.warnings, ...copyHazards(bytes, source)] }
}

/**
 * This derivation must never change, because nodes of different releases must get the same secret from the same file.
 * Bytes that are not valid UTF-8, such as a UTF-16 byte-order mark, become replacement characters.
 */
const secretOf = (bytes: Buffer): string => bytes.toString('utf8').trim()

/** Warns about encodings that make identical-looking files yield different secrets. The secret is still used. */
function copyHazards(bytes: Buffer, source: string): string[] {
  const advice =
    'each node needs the same bytes; write one line of ASCII to the file on each node (openssl rand -hex 32)'
  if (encodingOf(bytes) !== 'utf-8') return [`${source}: the file is UTF-16, which is not decoded: ${advice}`]
  if (secretOf(bytes).includes('\ufffd'))
    return [`${source}: the file is not UTF-8, which weakens the secret: ${advice}`]
  if (secretOf(bytes).includes('\r'))
    return [`${source}: the secret has several lines with Windows line endings: ${advice}`]
  return []
}

function checked(secret: string, source: string): PeerSecret {
  if (secret === '') return invalid(`${source}: the secret is empty; generate one with: openssl rand -hex 32`)
  if (secret.length > CHARACTERS_MAX) return invalid(`${source}: the secret has more than ${CHARACTERS_MAX} characters`)
  const warnings =
    secret.length < CHARACTERS_ADVISED
      ? [
          `${source}: the secret has fewer than ${CHARACTERS_ADVISED} characters; generate a longer one with: openssl rand -hex 32`,
        ]
      : []
  if (secret === PUBLIC_SECRET)
    warnings.push(
      `${source}: the secret is the public default of the Compose file, so anyone who can reach the peer port can join. ` +
        `Generate one with "openssl rand -hex 32", and set ${VARIABLE} in .env`,
    )
  return { secret, isGiven: true, problems: [], warnings }
}

const invalid = (problem: string): PeerSecret => ({
  secret: undefined,
  isGiven: true,
  problems: [problem],
  warnings: [],
})
