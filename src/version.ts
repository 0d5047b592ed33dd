// The version from package.json, as shown in responses, handshakes and `--version`.
import { readFileSync } from 'node:fs'
import { packageFile } from './package-root.ts'

/** Defined by the build, so that the number is also correct inside an application's bundle. */
declare const QUORATE_BUILD_VERSION: string | undefined

/** The release of this package, as a string. */
export const VERSION: string =
  typeof QUORATE_BUILD_VERSION === 'string'
    ? QUORATE_BUILD_VERSION
    : (JSON.parse(readFileSync(packageFile('package.json'), 'utf8')) as { version: string }).version
