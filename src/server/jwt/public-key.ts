// Decides which JSON Web Keys can verify a token, and with which algorithms. jose's verification is not used, because
// it lacks Ed448 and secp256k1, and finds a key unusable only when a token arrives.
import { constants, createPublicKey, verify, type KeyObject } from 'node:crypto'
import type { JsonObject } from '../../lib/objects.ts'

/** RFC 7518, 3.3. */
const RSA_BITS_MIN = 2_048
const PSS = { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: constants.RSA_PSS_SALTLEN_DIGEST }

/** The algorithms of each curve, and of RSA. */
const ALGORITHMS_OF: ReadonlyMap<unknown, readonly string[]> = new Map([
  ['RSA', ['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512']],
  ['P-256', ['ES256']],
  ['P-384', ['ES384']],
  ['P-521', ['ES512']],
  ['secp256k1', ['ES256K']],
  ['Ed25519', ['EdDSA', 'Ed25519']],
  ['Ed448', ['EdDSA', 'Ed448']],
])

export const ALGORITHMS = [...ALGORITHMS_OF.values()].flat()

export interface IssuerKey {
  /** Only the fields that decide what the key verifies, in a fixed order and spelling. */
  readonly jwk: JsonObject & { readonly kid?: string }
  /** Identifies the key by its content, because an issuer may reuse an ID. */
  readonly text: string
  readonly algorithms: readonly string[]
  readonly object: KeyObject
}

/** Returns undefined unless the key is asymmetric, long enough, and allowed to verify (RFC 7517, 4.2 to 4.4). */
export function issuerKeyOf(fields: JsonObject): IssuerKey | undefined {
  const [kid, alg, operations] = [fields['kid'] || undefined, fields['alg'] || undefined, fields['key_ops']]
  if ((fields['use'] ?? 'sig') !== 'sig' || (operations && ![operations].flat().includes('verify'))) return undefined
  if (kid !== undefined && typeof kid !== 'string') return undefined
  const object = imported(fields)
  if (object === undefined || isWeak(object)) return undefined
  const jwk = { ...object.export({ format: 'jwk' }), ...(kid && { kid }), ...(alg !== undefined && { alg }) }
  const algorithms = ALGORITHMS_OF.get(jwk.crv ?? jwk.kty)?.filter((one) => one === (alg ?? one)) ?? []
  return algorithms.length === 0 ? undefined : { jwk, text: JSON.stringify(jwk), algorithms, object }
}

/** With an RSA exponent of 1, anyone can sign. */
function isWeak({ asymmetricKeyDetails }: KeyObject): boolean {
  const { modulusLength = Infinity, publicExponent = 3n } = asymmetricKeyDetails ?? {}
  return modulusLength < RSA_BITS_MIN || publicExponent < 3n
}

function imported(key: JsonObject): KeyObject | undefined {
  try {
    return createPublicKey({
      key: Object.fromEntries(Object.entries(key).filter(([, value]) => value !== null)),
      format: 'jwk',
    })
  } catch {
    // RFC 7517 asks to ignore a key of an unknown type, or with missing or invalid fields.
    return undefined
  }
}

/** `algorithm` must be one of the key's. Its name has the size of its hash, unless the curve determines the hash. */
export function isSignedBy(token: string, algorithm: string, { object: key }: IssuerKey): Promise<boolean> {
  const at = token.lastIndexOf('.')
  const hash = algorithm.startsWith('Ed') ? null : `sha${algorithm.slice(2, 5)}`
  const options = { key, dsaEncoding: 'ieee-p1363' as const, ...(algorithm.startsWith('PS') && PSS) }
  const [input, signature] = [Buffer.from(token.slice(0, at)), Buffer.from(token.slice(at + 1), 'base64url')]
  // The decoder ignores a final character that completes no byte.
  if ((token.length - at - 1) % 4 === 1) return Promise.resolve(false)
  const verifying = new Promise<boolean>((resolve, reject) =>
    verify(hash, input, options, signature, (error, isValid) => (error ? reject(error) : resolve(isValid))),
  )
  // A signature of the wrong length may cause an error instead of a result.
  return verifying.catch(() => false)
}
