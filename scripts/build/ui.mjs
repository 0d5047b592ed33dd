// Bundles the web UI and its libraries into dist/ui. The value editor is a separate file, because it is large and is
// loaded on demand.
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { build } from 'esbuild'
import { licencesOf } from './licences.mjs'

const { metafile } = await build({
  entryPoints: { app: 'src/ui/app.ts', editor: 'src/ui/components/code-editor.ts', style: 'src/ui/style.css' },
  outdir: 'dist/ui',
  bundle: true,
  minify: true,
  metafile: true,
  format: 'esm',
  target: 'es2022',
  // Licences are collected in licences.txt.
  legalComments: 'none',
  loader: { '.svg': 'dataurl' },
  logLevel: 'warning',
})
copyFileSync('src/ui/index.html', 'dist/ui/index.html')
copyFileSync('src/ui/icon.svg', 'dist/ui/icon.svg')
// The UI links to this section of the manual. A node serves it, because the UI may have no access to other hosts.
const [procedure] = /^## Rename, copy or delete a large folder$[^]*?(?=^## )/m.exec(
  readFileSync('docs/operations/moving-data.md', 'utf8'),
)
writeFileSync('dist/ui/moving-data.txt', `From docs/operations/moving-data.md\n\n${procedure}`)
writeFileSync('dist/ui/licences.txt', licencesOf(Object.keys(metafile.inputs)))
