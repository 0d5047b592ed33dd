// Comments out the `#private` marker in the declarations of the client's classes. With it, TypeScript would not accept
// a client from `quorate`, such as `cluster.client()`, as a `Client` of `quorate-client`.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const DIRECTORY = 'dist/client'

for (const name of readdirSync(DIRECTORY, { recursive: true }).filter((file) => file.endsWith('.d.ts'))) {
  const path = join(DIRECTORY, name)
  writeFileSync(path, readFileSync(path, 'utf8').replaceAll(/^ {4}#private;$/gm, '    // #private;'))
}
