// Bundles the web UI and its libraries into dist/ui. The value editor is a separate file, because it is large and is
// loaded on demand.
import { copyFileSync, writeFileSync } from 'node:fs'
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
writeFileSync('dist/ui/licences.txt', licencesOf(Object.keys(metafile.inputs)))
