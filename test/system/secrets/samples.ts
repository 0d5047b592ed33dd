// Secrets in the forms in which users pass them, and the check that an output contains no part of one.
import { createHash } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { afterAll, expect } from 'vitest'
import type { SecretKind } from '../../../src/lib/secrets.ts'
import { CertificateAuthority } from '../../../src/server/tls/issue.ts'

export interface Sample {
  readonly form: string
  readonly value: string
  /** The part of the value that must not be shown. */
  readonly secret: string
}

/** An input with such a name must be marked, or its test must list it as harmless. */
export const SUSPICIOUS_NAME = /token|secret|passw|credential|cert|(^|[-_.])ca$|key$|key.?file|endpoint|user/i

const digest = (label: string, encoding: 'hex' | 'base64'): string =>
  createHash('sha256').update(label).digest(encoding)
const whole = (form: string, value: string): Sample => ({ form, value, secret: value })

const authority = await CertificateAuthority.create('Secrets')
const issued = await authority.issue({ name: 'n1', hosts: ['127.0.0.1'] })
const valid = await authority.issue({ name: 'n1', hosts: ['127.0.0.1'] })
const keyBody = issued.key.split('\n').slice(1, -2).join('')

export const PRIVATE_KEY: Sample = { form: 'a private key', value: issued.key, secret: keyBody }
export const TOKEN = whole('a token', digest('token', 'hex'))

const CONTENTS: readonly Sample[] = [
  TOKEN,
  PRIVATE_KEY,
  { form: 'a certificate with its key', value: issued.cert + issued.key, secret: keyBody },
  { form: 'a key with escaped line breaks', value: issued.key.replaceAll('\n', '\\n'), secret: keyBody },
  whole('a key in base64', Buffer.from(issued.key).toString('base64')),
  whole('base64 that starts with a slash', `/Qx7/${digest('slash', 'base64')}`),
  { ...TOKEN, form: 'a token after a directory', value: `./${TOKEN.value}` },
  whole('a password with shell characters', `~Zq$Vw${digest('shell', 'hex').slice(0, 12)}`),
  whole('a quoted token', `"${digest('quoted', 'hex')}"\r`),
  whole('two lines', `${digest('first', 'hex')}\n${digest('second', 'hex')}`),
  whole('text that is not ASCII', `\u20ac${digest('euro', 'hex')}`),
  { form: 'JSON', value: `{"token": "${digest('json', 'hex')}"}`, secret: digest('json', 'hex') },
]

/** Each URL is either invalid or leads to `host`, which must be a server of the test. */
export function urlSamples(host: string): Sample[] {
  const [head, tail] = [`Pw${digest('head', 'hex').slice(0, 12)}`, `Pw${digest('tail', 'hex').slice(0, 12)}`]
  const sample = (form: string, value: string): Sample => ({ form, value, secret: `${head} ${tail}` })
  return [
    ...['', '/', ',', '@', '#', '?', ' ', "'", '='].map((character) =>
      sample(`a password with "${character}"`, `http://app:${head}${character}${tail}@${host}`),
    ),
    sample('a token as the user', `http://${head}@${host}`),
    sample('a token in the query', `http://${host}/?token=${head}`),
    sample('a password with another scheme', `redis://:${head}@${host}`),
    sample('the keys of a bucket', `s3://AKIA:${head}/${tail}@backups/prefix`),
    sample('a password and an invalid port', `https://app:${head}@${host}0000`),
  ]
}

export const samplesOf = (kind: SecretKind, host: string): readonly Sample[] =>
  kind === 'url' ? urlSamples(host) : CONTENTS

const PART_LENGTH = 8

/** Errors are inspected with their stacks, properties and causes. */
export function expectHidden({ form, secret }: Sample, ...outputs: unknown[]): void {
  const options = { depth: Infinity, maxStringLength: Infinity, maxArrayLength: Infinity, showHidden: true }
  const text = outputs.map((output) => (typeof output === 'string' ? output : inspect(output, options))).join('\n')
  const parts = Array.from({ length: secret.length - PART_LENGTH + 1 }, (_, at) => secret.slice(at, at + PART_LENGTH))
  expect
    .soft(
      parts.find((part) => text.includes(part)),
      `${form} appears in: ${text.slice(0, 600)}`,
    )
    .toBeUndefined()
}

/** Resolves with what `work` throws, if anything. */
export async function failureOf(work: () => unknown): Promise<unknown> {
  try {
    await work()
    return undefined
  } catch (error) {
    return error
  }
}

/** Creates valid files for the inputs that a case does not replace. They are removed after the tests of the file. */
export function validFiles() {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-secrets-'))
  afterAll(() => rmSync(directory, { recursive: true, force: true }))
  const write = (name: string, text: string): string => {
    writeFileSync(join(directory, name), text)
    return join(directory, name)
  }
  const { cert, key } = valid
  const token = digest('valid', 'hex')
  return {
    directory,
    write,
    token,
    tokenFile: write('token', token),
    ca: write('ca', authority.cert),
    cert: write('cert', cert),
    key: write('key', key),
  }
}
