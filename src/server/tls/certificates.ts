// Loads a node's certificate, key and client CA from files. Changed files are reloaded without a restart, provided that
// they are complete, match each other and have not expired.
import { createHash, createPrivateKey, X509Certificate } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { createSecureContext } from 'node:tls'
import type { Logger } from 'pino'
import { messageOf } from '../../lib/errors.ts'

/** PEM text, as passed to `tls.createSecureContext`. */
export interface TlsCredentials {
  readonly cert: string
  readonly key: string
  /** The CAs trusted for client certificates. */
  readonly ca?: string | undefined
}

export interface CertificateFiles {
  readonly certFile: string
  readonly keyFile: string
  readonly clientCaFile?: string | undefined
}

export interface CertificateOptions {
  readonly logger: Pick<Logger, 'info' | 'warn' | 'error'>
  /** Polling interval. */
  readonly everyMs?: number
  /** Delay between seeing a change and the read that confirms it. */
  readonly confirmMs?: number
}

const EVERY_MS = 10_000
const CONFIRM_MS = 1_000
/** A warning is logged when less than this fraction of a certificate's lifetime remains. */
const RENEWAL_FRACTION = 1 / 10

/** The certificate files are unusable, so the node cannot start. */
export class CertificateError extends Error {
  override readonly name = 'CertificateError'
  readonly code = 'CERTIFICATE'
}

interface FileSnapshot {
  readonly credentials?: TlsCredentials
  /** Why a file could not be read. */
  readonly fault?: string
  /**
   * Hash of the contents. Modification times are unreliable, because Kubernetes updates secrets by swapping symbolic
   * links.
   */
  readonly fingerprint: string
}

export class Certificates {
  readonly #files: CertificateFiles
  readonly #options: CertificateOptions
  #credentials: TlsCredentials
  #leaf: X509Certificate
  /** The fingerprint of the files as last read, and that of the files that were last accepted or rejected. */
  #read: string
  #handled: string
  #timer: NodeJS.Timeout | undefined
  #isClosed = false
  #warned: 'nothing' | 'late' | 'expired' = 'nothing'
  /** Called with each new set of credentials. */
  onChange: ((credentials: TlsCredentials) => void) | undefined

  private constructor(files: CertificateFiles, options: CertificateOptions, credentials: TlsCredentials, read: string) {
    this.#files = files
    this.#options = options
    this.#credentials = credentials
    this.#leaf = new X509Certificate(credentials.cert)
    this.#read = read
    this.#handled = read
    this.#warnOfExpiry()
    this.#schedule(options.everyMs ?? EVERY_MS)
  }

  /**
   * Throws a {@link CertificateError} if the files cannot be used. An expired certificate is accepted at startup, with
   * an error in the log: the cluster still needs the node, and it will pick up a renewed certificate.
   */
  static async open(files: CertificateFiles, options: CertificateOptions): Promise<Certificates> {
    const { credentials, fault, fingerprint } = await readAll(files)
    if (credentials === undefined) throw new CertificateError(fault)
    const problem = validate(credentials, files)
    if (problem !== undefined) throw new CertificateError(problem)
    return new Certificates(files, options, credentials, fingerprint)
  }

  get credentials(): TlsCredentials {
    return this.#credentials
  }

  /** Expiry of the certificate in use, in Unix milliseconds. */
  get expiresAtMs(): number {
    return Date.parse(this.#leaf.validTo)
  }

  /** Reads the files now, and validates them again even if they were rejected before. */
  reload(): void {
    this.#handled = ''
    void this.#check()
  }

  close(): void {
    this.#isClosed = true
    clearTimeout(this.#timer)
  }

  #schedule(delayMs: number): void {
    clearTimeout(this.#timer)
    if (!this.#isClosed) this.#timer = setTimeout(() => void this.#check(), delayMs).unref()
  }

  /**
   * Files are replaced one at a time and not always atomically, so a change takes effect only when two consecutive
   * reads agree.
   */
  async #check(): Promise<void> {
    const { everyMs = EVERY_MS, confirmMs = CONFIRM_MS } = this.#options
    const snapshot = await readAll(this.#files)
    const isConfirmed = snapshot.fingerprint === this.#read
    this.#read = snapshot.fingerprint
    if (snapshot.fingerprint !== this.#handled && isConfirmed) this.#applyChange(snapshot)
    this.#warnOfExpiry()
    this.#schedule(this.#read === this.#handled ? everyMs : confirmMs)
  }

  #applyChange({ credentials, fault, fingerprint }: FileSnapshot): void {
    this.#handled = fingerprint
    const { logger } = this.#options
    const problem =
      credentials === undefined ? fault : (validate(credentials, this.#files) ?? validityProblem(credentials))
    if (credentials === undefined || problem !== undefined) {
      logger.error(`ignoring the changed certificate files and keeping the previous certificate: ${problem}`)
      return
    }
    this.#credentials = credentials
    this.#leaf = new X509Certificate(credentials.cert)
    this.#warned = 'nothing'
    this.onChange?.(credentials)
    logger.info({ validTo: this.#leaf.validTo }, 'reloaded the certificate files; new connections use them')
  }

  /** Logs once when the certificate in use is about to expire, and once when it has expired. */
  #warnOfExpiry(): void {
    const { validFrom, validTo } = this.#leaf
    const leftMs = Date.parse(validTo) - Date.now()
    const { certFile } = this.#files
    if (leftMs <= 0 && this.#warned !== 'expired') {
      this.#warned = 'expired'
      this.#options.logger.error(
        { validTo },
        `the certificate in ${certFile} has expired, so clients reject it; renew it`,
      )
    } else if (
      leftMs > 0 &&
      leftMs < RENEWAL_FRACTION * (Date.parse(validTo) - Date.parse(validFrom)) &&
      this.#warned === 'nothing'
    ) {
      this.#warned = 'late'
      this.#options.logger.warn({ validTo }, `the certificate in ${certFile} expires soon; renew it`)
    }
  }
}

async function readAll({ certFile, keyFile, clientCaFile }: CertificateFiles): Promise<FileSnapshot> {
  const paths = [certFile, keyFile, ...(clientCaFile === undefined ? [] : [clientCaFile])]
  try {
    const [cert = '', key = '', ca] = await Promise.all(paths.map(readPem))
    const fingerprint = createHash('sha256')
      .update(JSON.stringify([cert, key, ca]))
      .digest('hex')
    return { credentials: { cert, key, ca }, fingerprint }
  } catch (error) {
    const fault = `a file cannot be read: ${messageOf(error)}`
    return { fault, fingerprint: fault }
  }
}

/** Strips byte-order marks, because OpenSSL silently skips a certificate that follows one. */
const readPem = async (path: string): Promise<string> =>
  (await readFile(path, 'latin1')).replaceAll('\u00ef\u00bb\u00bf', '')

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g
/** Matches the start of any PEM block, even a truncated one, except keys and parameters, which may share the file. */
const BLOCK_START = /-----BEGIN(?! [A-Z ]*(?:PRIVATE KEY|PARAMETERS)-----)/g

/** Parses the certificates in PEM text. Returns undefined if there are none or any is incomplete. */
export function certificatesIn(text: string): readonly X509Certificate[] | undefined {
  const blocks = text.match(CERTIFICATE) ?? []
  // OpenSSL would ignore a truncated final certificate.
  if (blocks.length === 0 || blocks.length !== text.match(BLOCK_START)?.length) return undefined
  try {
    return blocks.map((block) => new X509Certificate(block))
  } catch {
    return undefined
  }
}

/** Returns why the credentials are unusable, or undefined if they are valid. */
function validate({ cert, key, ca }: TlsCredentials, files: CertificateFiles): string | undefined {
  const { certFile, keyFile, clientCaFile } = files
  const expected = 'PEM certificates, each from BEGIN CERTIFICATE to END CERTIFICATE'
  const [leaf] = certificatesIn(cert) ?? []
  if (leaf === undefined) return `${certFile} is incomplete: it must contain ${expected}`
  if (ca !== undefined && certificatesIn(ca) === undefined)
    return `${clientCaFile} is incomplete: it must contain ${expected}`
  try {
    if (!leaf.checkPrivateKey(createPrivateKey(key)))
      return `${keyFile} does not contain the key of the certificate in ${certFile}`
  } catch {
    return `${keyFile} does not contain a PEM private key without a passphrase`
  }
  try {
    createSecureContext({ cert, key, ca })
  } catch (error) {
    return `${certFile} cannot be used: ${messageOf(error)}`
  }
  return undefined
}

function validityProblem({ cert }: TlsCredentials): string | undefined {
  const { validFrom, validTo } = new X509Certificate(cert)
  if (Date.parse(validTo) <= Date.now()) return `the certificate expired at ${validTo}`
  return Date.parse(validFrom) > Date.now() ? `the certificate is not valid until ${validFrom}` : undefined
}
