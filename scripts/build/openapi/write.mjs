// Writes the OpenAPI description that nodes serve. Generating it in a node would block it for half an election timeout.
import { rmSync, writeFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { build } from 'esbuild'
import { manifest } from '../common.mjs'
import { fieldComments } from '../field-comments.mjs'

const outfile = 'dist/openapi-generator.js'
await build({
  entryPoints: ['scripts/build/openapi/description.ts'],
  plugins: [fieldComments(true)],
  outfile,
  bundle: true,
  packages: 'external',
  format: 'esm',
  platform: 'node',
})
const { openApiText } = await import(pathToFileURL(outfile).href)
rmSync(outfile)
writeFileSync('dist/bundle/openapi.json', openApiText(manifest.version))
