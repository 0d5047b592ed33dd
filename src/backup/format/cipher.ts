// Encrypts each frame of a backup with AES-256-GCM. The key is derived from the key file and a salt unique to the
// backup, so frame numbers can serve as nonces.
import { createCipheriv, createDecipheriv, hkdfSync, randomBytes, timingSafeEqual } from 'node:crypto'
import { BackupError } from './errors.ts'

/** Stored in the preamble, in hexadecimal. `check` detects a wrong key before anything is decrypted. */
export interface CipherParameters {
  readonly salt: string
  readonly check: string
}

const CIPHER = 'aes-256-gcm'
const KEY_BYTES = 32
const CHECK_BYTES = 16
const NONCE_BYTES = 12
const TAG_BYTES = 16

export class BackupCipher {
  readonly parameters: CipherParameters
  readonly #key: Buffer

  private constructor(secret: Uint8Array, salt: Buffer) {
    const derived = Buffer.from(hkdfSync('sha256', secret, salt, 'quorate backup', KEY_BYTES + CHECK_BYTES))
    this.#key = derived.subarray(0, KEY_BYTES)
    this.parameters = { salt: salt.toString('hex'), check: derived.subarray(KEY_BYTES).toString('hex') }
  }

  static create(secret: Uint8Array): BackupCipher {
    return new BackupCipher(secret, randomBytes(16))
  }

  /** Throws if the backup was encrypted with a different key. */
  static open(secret: Uint8Array, { salt, check }: CipherParameters): BackupCipher {
    const opened = new BackupCipher(secret, Buffer.from(salt, 'hex'))
    const [own, given] = [Buffer.from(opened.parameters.check, 'hex'), Buffer.from(check, 'hex')]
    if (own.length !== given.length || !timingSafeEqual(own, given))
      throw new BackupError('WRONG_KEY', 'the backup was encrypted with a different key from the one in --key-file')
    return opened
  }

  sealed(number: number, kind: string, plain: Uint8Array): Buffer {
    const cipher = createCipheriv(CIPHER, this.#key, nonceOf(number)).setAAD(Buffer.from(kind))
    return Buffer.concat([cipher.update(plain), cipher.final(), cipher.getAuthTag()])
  }

  opened(number: number, kind: string, sealed: Uint8Array): Buffer {
    const end = Math.max(0, sealed.length - TAG_BYTES)
    try {
      const decipher = createDecipheriv(CIPHER, this.#key, nonceOf(number), { authTagLength: TAG_BYTES })
      decipher.setAAD(Buffer.from(kind)).setAuthTag(sealed.subarray(end))
      return Buffer.concat([decipher.update(sealed.subarray(0, end)), decipher.final()])
    } catch (error) {
      throw new BackupError('DAMAGED', `frame ${number} of the backup was modified after it was encrypted`, {
        cause: error,
      })
    }
  }
}

function nonceOf(number: number): Buffer {
  const nonce = Buffer.alloc(NONCE_BYTES)
  nonce.writeUInt32LE(number)
  return nonce
}
