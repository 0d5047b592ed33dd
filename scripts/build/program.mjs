// Bundles the CLI into dist/cli/main.js and dist/cli/program, so that a command reads a few files instead of hundreds.
import { bundleModules } from './common.mjs'

await bundleModules({
  entryPoints: { main: 'src/cli/main.ts' },
  outdir: 'dist/cli',
  chunkNames: 'program/[name]-[hash]',
  // Stack traces use the source maps: see src/cli/source-maps.ts.
  sourcemap: true,
  sourcesContent: false,
})
