// Loads a node's certificate, key and client CA from files, and reports their expiry. Changed files are reloaded
// without a restart, as soon as they are complete, match each other and are valid.
import { createHash, type X509Certificate } from 'node:crypto'
import type { Logger } from '../../node/ports.ts'
import { nameOfCertificate, parseMaterial, type TlsCredentials, type TlsMaterial } from '../../tls/material.ts'
import { PemError, readPemFile, type PemInput } from '../../tls/pem.ts'
import {
  currentAuthorities,
  expiresSoon,
  issuersOf,
  mostUrgent,
  validityOf,
  validityProblem,
  type Validity,
} from '../../tls/validity.ts'
import { ClientIssuers, type TrackedClient } from './client-issuers.ts'

export interface CertificateFiles {
  readonly certFile: string
  readonly keyFile: string
  readonly clientCaFile?: string | undefined
}

export interface CertificateOptions {
  readonly logger: Pick<Logger, 'info' | 'warn' | 'error'>
  /** The longest polling interval. */
  readonly everyMs?: number
  /** The longest delay between seeing a change and the read that confirms it. */
  readonly confirmMs?: number
}

/** The node's certificate, the CAs that have issued it, or the CAs of client certificates. */
export type CertificateUse = 'http' | 'http-chain' | 'client-ca'

export interface CertificateExpiry extends Validity {
  readonly use: CertificateUse
  readonly certificate: X509Certificate
}

const EVERY_MS = 10_000
const CONFIRM_MS = 1_000
/** Close to an expiry, the files are read at this fraction of the remaining time, so that a late renewal is in time. */
const POLL_FRACTION = 1 / 10
const POLL_MS_MIN = 250

/** The certificate files are unusable, so the node cannot start. */
export class CertificateError extends Error {
  override readonly name = 'CertificateError'
  readonly code = 'CERTIFICATE'
}

interface FileSnapshot {
  /** Throws a PemError if the files are unreadable or unusable. */
  parse(): TlsMaterial
  /**
   * Hash of the contents. Modification times are unreliable, because Kubernetes updates secrets by swapping symbolic
   * links.
   */
  readonly fingerprint: string
}

export class Certificates {
  readonly #files: CertificateFiles
  readonly #options: CertificateOptions
  readonly #clients = new ClientIssuers()
  #material: TlsMaterial
  #authorities: readonly X509Certificate[]
  /** The fingerprint of the files as last read, and that of the files in use. */
  #read: string
  #loaded: string
  /** Why the files were last rejected. They are tried again at each poll, but each reason is logged once. */
  #rejection: string | undefined
  /** The expiry messages that applied at the last poll. */
  #warned: readonly string[] = []
  #timer: NodeJS.Timeout | undefined
  #isClosed = false
  /** Called with each new set of credentials. */
  onChange: ((credentials: TlsCredentials) => void) | undefined

  private constructor(files: CertificateFiles, options: CertificateOptions, snapshot: FileSnapshot) {
    this.#files = files
    this.#options = options
    this.#material = snapshot.parse()
    this.#authorities = currentAuthorities(this.#material.authorities)
    this.#read = snapshot.fingerprint
    this.#loaded = snapshot.fingerprint
    for (const warning of this.#material.warnings) options.logger.warn({}, warning)
    this.#warnOfExpiry()
    this.#schedule(false)
  }

  /**
   * Throws a {@link CertificateError} if the files cannot be used. An expired certificate is accepted at startup, with
   * an error in the log: the cluster still needs the node, and it will pick up a renewed certificate.
   */
  static async open(files: CertificateFiles, options: CertificateOptions): Promise<Certificates> {
    const snapshot = await readAll(files)
    try {
      return new Certificates(files, options, snapshot)
    } catch (error) {
      throw error instanceof PemError ? new CertificateError(error.message) : error
    }
  }

  get credentials(): TlsCredentials {
    return this.#material.credentials
  }

  get clientAuthorities(): readonly X509Certificate[] {
    return this.#material.authorities
  }

  /** For each use that applies, the certificate whose expiry is the most urgent. `http` is first. */
  get expiries(): CertificateExpiry[] {
    const { chain, authorities } = this.#material
    const uses: readonly (readonly [CertificateUse, readonly X509Certificate[]])[] = [
      ['http', chain.slice(0, 1)],
      ['http-chain', issuersOf(chain[0]!, [...chain, ...authorities])],
      ['client-ca', [...this.#authorities, ...this.#clients.inUse(authorities)]],
    ]
    return uses.flatMap(([use, certificates]) => {
      const certificate = mostUrgent(certificates, Date.now())
      return certificate === undefined ? [] : [{ use, certificate, ...validityOf(certificate) }]
    })
  }

  /** Records the certificates that a verified client has sent. */
  trackClient(sent: readonly X509Certificate[]): TrackedClient {
    return this.#clients.add(sent, this.#material.authorities)
  }

  /** Reads the files now, and logs the result even if they have not changed. */
  reload(): void {
    this.#loaded = ''
    this.#rejection = undefined
    void this.#check()
  }

  close(): void {
    this.#isClosed = true
    clearTimeout(this.#timer)
  }

  #schedule(isConfirming: boolean): void {
    const { everyMs = EVERY_MS, confirmMs = CONFIRM_MS } = this.#options
    const nowMs = Date.now()
    // The distance also counts after the expiry, so that polling slows down again if no renewal comes.
    const distanceMs = Math.min(...this.expiries.map(({ expiresAtMs }) => Math.abs(expiresAtMs - nowMs)))
    const delayMs = Math.min(isConfirming ? confirmMs : everyMs, Math.max(POLL_MS_MIN, distanceMs * POLL_FRACTION))
    clearTimeout(this.#timer)
    if (!this.#isClosed) this.#timer = setTimeout(() => void this.#check(), delayMs).unref()
  }

  /**
   * Files are replaced one at a time and not always atomically, so a change takes effect only when two consecutive
   * reads agree.
   */
  async #check(): Promise<void> {
    const snapshot = await readAll(this.#files)
    const isConfirmed = snapshot.fingerprint === this.#read
    this.#read = snapshot.fingerprint
    if (!isConfirmed) this.#rejection = undefined
    else if (snapshot.fingerprint !== this.#loaded) this.#tryChange(snapshot)
    this.#warnOfExpiry()
    this.#schedule(!isConfirmed)
  }

  #tryChange(snapshot: FileSnapshot): void {
    const { logger } = this.#options
    try {
      this.#material = checkValidity(snapshot.parse(), this.#material)
    } catch (error) {
      if (!(error instanceof PemError)) throw error
      if (error.message !== this.#rejection)
        logger.error(
          {},
          `ignoring the changed certificate files and keeping the previous certificate: ${error.message}`,
        )
      this.#rejection = error.message
      return
    }
    const { credentials, chain, authorities, warnings } = this.#material
    this.#authorities = currentAuthorities(authorities)
    this.#loaded = snapshot.fingerprint
    this.onChange?.(credentials)
    logger.info({ validTo: chain[0]!.validTo }, 'reloaded the certificate files; new connections use them')
    for (const warning of warnings) logger.warn({}, warning)
  }

  /** Logs once when a certificate is about to expire, and once when it has expired. */
  #warnOfExpiry(): void {
    const nowMs = Date.now()
    const notices = this.expiries.flatMap((expiry) => noticeOf(expiry, this.#files, nowMs) ?? [])
    for (const { level, text, ...fields } of notices)
      if (!this.#warned.includes(fields.validTo + text)) this.#options.logger[level](fields, text)
    this.#warned = notices.map(({ validTo, text }) => validTo + text)
  }
}

function noticeOf(expiry: CertificateExpiry, { certFile, clientCaFile }: CertificateFiles, nowMs: number) {
  const { use, certificate, startsAtMs, expiresAtMs } = expiry
  const { validFrom, validTo } = certificate
  const subject = {
    http: `the certificate in ${certFile}`,
    'http-chain': `the CA ${nameOfCertificate(certificate)} of the certificate in ${certFile}`,
    'client-ca': `the client CA ${nameOfCertificate(certificate)}, trusted through ${clientCaFile},`,
  }[use]
  const effect = use === 'client-ca' ? 'so its clients are rejected' : 'so clients reject it'
  const topic = 'certificate'
  if (expiresAtMs <= nowMs)
    return { level: 'error', topic, validTo, text: `${subject} has expired, ${effect}; renew it` } as const
  if (startsAtMs > nowMs)
    return { level: 'warn', validTo, text: `${subject} is not valid until ${validFrom}; check the clock` } as const
  if (!expiresSoon(expiry, nowMs)) return undefined
  return { level: 'warn', topic, validTo, text: `${subject} expires soon; renew it` } as const
}

async function readAll({ certFile, keyFile, clientCaFile }: CertificateFiles): Promise<FileSnapshot> {
  let inputs: readonly [PemInput, PemInput, PemInput | undefined]
  try {
    inputs = [
      await readPemFile('--tls-cert', certFile),
      await readPemFile('--tls-key', keyFile),
      clientCaFile === undefined ? undefined : await readPemFile('--tls-client-ca', clientCaFile),
    ]
  } catch (error) {
    const parse = (): never => {
      throw error
    }
    return { parse, fingerprint: String(error) }
  }
  const [cert, key, ca] = inputs
  const parse = (): TlsMaterial => {
    const material = parseMaterial({ cert, key, ca })
    if (material.faults.length > 0) throw new PemError(material.faults.join('; '))
    return material
  }
  return { parse, fingerprint: createHash('sha256').update(JSON.stringify(inputs)).digest('hex') }
}

/** Clients may know another path to their root, so a chain with an expired CA may replace another invalid one. */
function checkValidity(material: TlsMaterial, previous: TlsMaterial): TlsMaterial {
  const nowMs = Date.now()
  const isPreviousValid = previous.chain.every((certificate) => validityProblem(certificate, nowMs) === undefined)
  for (const [at, certificate] of material.chain.entries()) {
    const isEarly = validityOf(certificate).startsAtMs > nowMs
    const problem = at === 0 || isEarly || isPreviousValid ? validityProblem(certificate, nowMs) : undefined
    const subject = at === 0 ? 'the certificate' : `the CA ${nameOfCertificate(certificate)}`
    if (problem !== undefined) throw new PemError(`${subject} ${problem}${isEarly ? ', and will be loaded then' : ''}`)
  }
  return material
}
