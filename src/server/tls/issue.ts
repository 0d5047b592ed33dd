// Creates a certificate authority (CA) and certificates signed by it, for development and tests only. They are X.509 v3
// certificates with ECDSA P-256 keys.
import { createHash, generateKeyPairSync, randomBytes, sign, type KeyObject } from 'node:crypto'
import { isIP } from 'node:net'

/** A certificate and its private key, in PEM. */
export interface KeyedCertificate {
  readonly cert: string
  readonly key: string
}

export interface CertificateSubject {
  readonly name: string
  /** Host names and IP addresses of a server. Client certificates need none. */
  readonly hosts?: readonly string[]
  readonly from?: Date
  readonly to?: Date
}

export const DAY_MS = 86_400_000

/** ASN.1 tags. */
const TAG = {
  boolean: 0x01,
  integer: 0x02,
  bits: 0x03,
  octets: 0x04,
  oid: 0x06,
  utf8: 0x0c,
  utcTime: 0x17,
  generalizedTime: 0x18,
  sequence: 0x30,
  set: 0x31,
  /** The base values of context-specific tags `[n]`, in constructed and in primitive form. */
  context: 0xa0,
  contextText: 0x80,
} as const

const OID = {
  ecdsaWithSha256: '2a8648ce3d040302',
  commonName: '550403',
  subjectKeyId: '551d0e',
  keyUsage: '551d0f',
  subjectAltName: '551d11',
  basicConstraints: '551d13',
  authorityKeyId: '551d23',
  extendedKeyUsage: '551d25',
  serverAuth: '2b06010505070301',
  clientAuth: '2b06010505070302',
} as const

/** Encodes one DER element: tag, length and contents. */
function der(tag: number, ...parts: readonly (Uint8Array | string)[]): Buffer {
  const content = Buffer.concat(parts.map((part) => (typeof part === 'string' ? Buffer.from(part) : part)))
  const { length } = content
  const size = length < 0x80 ? [length] : length < 0x100 ? [0x81, length] : [0x82, length >> 8, length & 0xff]
  return Buffer.concat([Uint8Array.of(tag, ...size), content])
}

const oid = (hex: string): Buffer => der(TAG.oid, Buffer.from(hex, 'hex'))
const ALGORITHM = der(TAG.sequence, oid(OID.ecdsaWithSha256))

const nameOf = (text: string): Buffer =>
  der(TAG.sequence, der(TAG.set, der(TAG.sequence, oid(OID.commonName), der(TAG.utf8, text))))

/** RFC 5280 requires UTCTime, with a two-digit year, for dates before 2050. */
function timeOf(date: Date): Buffer {
  const text = `${date.toISOString().replaceAll(/[-:T]|\.\d+Z/g, '')}Z`
  return date.getUTCFullYear() < 2050 ? der(TAG.utcTime, text.slice(2)) : der(TAG.generalizedTime, text)
}

function extension(id: string, value: Uint8Array, isCritical = false): Buffer {
  const critical = isCritical ? [der(TAG.boolean, Uint8Array.of(0xff))] : []
  return der(TAG.sequence, oid(id), ...critical, der(TAG.octets, value))
}

/** Encodes `hosts` as dNSName [2] and iPAddress [7] entries. */
function altNames(hosts: readonly string[]): Buffer {
  const names = hosts.map((host) => {
    if (isIP(host) === 0) return der(TAG.contextText + 2, host)
    return der(TAG.contextText + 7, isIP(host) === 4 ? Uint8Array.from(host.split('.').map(Number)) : ipv6(host))
  })
  return der(TAG.sequence, ...names)
}

function ipv6(host: string): Uint8Array {
  const [head = [], tail] = host.split('::').map((part) => part.split(':').filter((group) => group !== ''))
  const gap = Array.from({ length: 8 - head.length - (tail?.length ?? 0) }, () => '0')
  return Buffer.from([...head, ...gap, ...(tail ?? [])].map((group) => group.padStart(4, '0')).join(''), 'hex')
}

interface Issuer {
  readonly name: string
  readonly key: KeyObject
  readonly keyId: Uint8Array
}

/** Without an issuer, the certificate is self-signed. */
function build({ name, hosts, from, to }: CertificateSubject, issuer: Issuer | undefined, isAuthority: boolean) {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const keyInfo = publicKey.export({ type: 'spki', format: 'der' })
  const keyId = createHash('sha1').update(keyInfo).digest()
  const signer = issuer ?? { name, key: privateKey, keyId }
  const serial = randomBytes(16)
  // The serial number must be positive, and DER forbids a leading zero byte.
  serial[0] = (serial[0]! & 0x3f) | 0x40
  const usage = der(TAG.sequence, ...[OID.serverAuth, OID.clientAuth].map(oid))
  const extensions = [
    extension(
      OID.basicConstraints,
      der(TAG.sequence, ...(isAuthority ? [der(TAG.boolean, Uint8Array.of(0xff))] : [])),
      true,
    ),
    // keyCertSign and cRLSign for a CA; digitalSignature otherwise.
    extension(OID.keyUsage, der(TAG.bits, isAuthority ? Uint8Array.of(1, 0x06) : Uint8Array.of(7, 0x80)), true),
    extension(OID.subjectKeyId, der(TAG.octets, keyId)),
    extension(OID.authorityKeyId, der(TAG.sequence, der(TAG.contextText, signer.keyId))),
    ...(isAuthority ? [] : [extension(OID.extendedKeyUsage, usage)]),
    ...(hosts === undefined ? [] : [extension(OID.subjectAltName, altNames(hosts))]),
  ]
  const nowMs = Date.now()
  const body = der(
    TAG.sequence,
    der(TAG.context, der(TAG.integer, Uint8Array.of(2))),
    der(TAG.integer, serial),
    ALGORITHM,
    nameOf(signer.name),
    der(TAG.sequence, timeOf(from ?? new Date(nowMs - DAY_MS)), timeOf(to ?? new Date(nowMs + 365 * DAY_MS))),
    nameOf(name),
    keyInfo,
    der(TAG.context + 3, der(TAG.sequence, ...extensions)),
  )
  const signature = sign('sha256', body, signer.key)
  const cert = pem(der(TAG.sequence, body, ALGORITHM, der(TAG.bits, Uint8Array.of(0), signature)))
  return { cert, privateKey, keyId }
}

const pem = (bytes: Buffer): string =>
  `-----BEGIN CERTIFICATE-----\n${bytes.toString('base64').replaceAll(/.{64}(?=.)/g, '$&\n')}\n-----END CERTIFICATE-----\n`

/** A certificate authority whose private key exists only in this object. */
export class CertificateAuthority {
  readonly cert: string
  readonly #issuer: Issuer

  /** With a `parent`, it is an intermediate CA. */
  constructor(name: string, options: Pick<CertificateSubject, 'from' | 'to'> & { parent?: CertificateAuthority } = {}) {
    const { parent, ...dates } = options
    const { cert, privateKey, keyId } = build({ name, ...dates }, parent && parent.#issuer, true)
    this.cert = cert
    this.#issuer = { name, key: privateKey, keyId }
  }

  issue(subject: CertificateSubject): KeyedCertificate {
    const { cert, privateKey } = build(subject, this.#issuer, false)
    return { cert, key: privateKey.export({ type: 'pkcs8', format: 'pem' }) as string }
  }
}
