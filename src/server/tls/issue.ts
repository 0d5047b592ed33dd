// Creates a certificate authority (CA) and certificates signed by it, with ECDSA P-256 keys.
import { createPrivateKey, createPublicKey, generateKeyPairSync, webcrypto } from 'node:crypto'
import { isIP } from 'node:net'
import { DAY_MS } from '../../lib/duration.ts'

/** A certificate and its private key, in PEM. */
export interface KeyedCertificate {
  readonly cert: string
  readonly key: string
}

export interface CertificateSubject {
  readonly name: string
  /** Host names and IP addresses of a server. Client certificates need none. */
  readonly hosts?: readonly string[]
  /** The private key to certify, in PEM. By default, a new one is generated. */
  readonly key?: string | undefined
  /** By default a day ago, which allows for clocks that are behind. */
  readonly from?: Date
  /** By default in a year. */
  readonly to?: Date
}

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }

export class CertificateAuthority implements KeyedCertificate {
  readonly cert: string
  readonly key: string

  constructor({ cert, key }: KeyedCertificate) {
    this.cert = cert
    this.key = key
  }

  /** With a `parent`, it is an intermediate CA. CAs with the same name and key verify each other's certificates. */
  static async create(
    name: string,
    { parent, ...options }: Pick<CertificateSubject, 'key' | 'from' | 'to'> & { parent?: CertificateAuthority } = {},
  ): Promise<CertificateAuthority> {
    return new CertificateAuthority(await certify({ name, ...options }, parent, true))
  }

  issue(subject: CertificateSubject): Promise<KeyedCertificate> {
    return certify(subject, this, false)
  }
}

/** Without an issuer, the certificate is self-signed. */
async function certify(
  { name, hosts, key = newKey(), from, to }: CertificateSubject,
  issuer: KeyedCertificate | undefined,
  isAuthority: boolean,
): Promise<KeyedCertificate> {
  // The library is slow to load, and needs the polyfill first.
  await import('reflect-metadata')
  const x509 = await import('@peculiar/x509')
  const { keyCertSign, cRLSign, digitalSignature } = x509.KeyUsageFlags
  const { serverAuth, clientAuth } = x509.ExtendedKeyUsage
  const subject = new x509.Name([{ CN: [{ utf8String: name }] }])
  const issuerKey = issuer?.key ?? key
  const pkcs8 = createPrivateKey(issuerKey).export({ type: 'pkcs8', format: 'der' })
  const altNames = hosts?.map((value) => new x509.GeneralName(isIP(value) === 0 ? 'dns' : 'ip', value))
  const certificate = await x509.X509CertificateGenerator.create({
    subject,
    issuer: issuer === undefined ? subject : new x509.X509Certificate(issuer.cert).subjectName,
    notBefore: from ?? new Date(Date.now() - DAY_MS),
    notAfter: to ?? new Date(Date.now() + 365 * DAY_MS),
    publicKey: publicKeyOf(key),
    signingKey: await webcrypto.subtle.importKey('pkcs8', pkcs8, ALGORITHM, false, ['sign']),
    signingAlgorithm: ALGORITHM,
    extensions: [
      new x509.BasicConstraintsExtension(isAuthority, undefined, true),
      // oxlint-disable-next-line typescript/no-unsafe-enum-assignment -- the enum consists of bit flags
      new x509.KeyUsagesExtension(isAuthority ? keyCertSign | cRLSign : digitalSignature, true),
      await x509.SubjectKeyIdentifierExtension.create(publicKeyOf(key)),
      await x509.AuthorityKeyIdentifierExtension.create(publicKeyOf(issuerKey)),
      ...(isAuthority ? [] : [new x509.ExtendedKeyUsageExtension([serverAuth, clientAuth])]),
      ...(altNames === undefined ? [] : [new x509.SubjectAlternativeNameExtension(altNames)]),
    ],
  })
  return { cert: `${certificate.toString('pem')}\n`, key }
}

const newKey = (): string =>
  generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({ type: 'pkcs8', format: 'pem' })

const publicKeyOf = (key: string): Buffer => createPublicKey(key).export({ type: 'spki', format: 'der' })
