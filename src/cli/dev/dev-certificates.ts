// The certificate that all nodes of `quorate dev --tls` share. The CA's private key is discarded, so the CA cannot be
// used to sign anything else.
import { X509Certificate } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { messageOf } from '../../lib/errors.ts'
import { makeDirectories } from '../../storage/make-directories.ts'
import { DAY_MS } from '../../lib/duration.ts'
import { CertificateAuthority } from '../../server/tls/issue.ts'
import { DevError, type DevCertificates } from './dev-plan.ts'

/** Reuses an existing certificate that is valid for at least another day, so that clients can keep trusting its CA. */
export async function prepareCertificates(dataDir: string): Promise<DevCertificates> {
  const directory = join(dataDir, 'tls')
  const files = {
    caFile: join(directory, 'ca.pem'),
    certFile: join(directory, 'cert.pem'),
    keyFile: join(directory, 'key.pem'),
  }
  if (areUsable(files)) return files
  const authority = await CertificateAuthority.create('quorate dev')
  const { cert, key } = await authority.issue({ name: 'quorate dev', hosts: ['localhost', '127.0.0.1', '::1'] })
  try {
    makeDirectories(directory, 0o700)
    writeFileSync(files.keyFile, key, { mode: 0o600 })
    writeFileSync(files.certFile, cert)
    writeFileSync(files.caFile, authority.cert)
  } catch (error) {
    throw new DevError(`${directory} cannot be written: ${messageOf(error)}`)
  }
  return files
}

function areUsable({ caFile, certFile, keyFile }: DevCertificates): boolean {
  try {
    const leaf = new X509Certificate(readFileSync(certFile))
    const isSigned = leaf.verify(new X509Certificate(readFileSync(caFile)).publicKey)
    return isSigned && Date.parse(leaf.validTo) > Date.now() + DAY_MS && readFileSync(keyFile).length > 0
  } catch {
    return false
  }
}
