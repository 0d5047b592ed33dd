// Bundles the library into dist/bundle, so that an import reads a few files instead of hundreds.
import { bundleCommonJs, bundleModules, CLIENT_ENTRY_POINTS } from './common.mjs'

const outdir = 'dist/bundle'
const dualFormat = { ...CLIENT_ENTRY_POINTS, testing: 'src/testing/index.ts' }
/** Scripts that run in a worker thread or in a child process. */
const scripts = {
  worker: 'src/server/embed/worker-main.ts',
  relay: 'src/stores/relay-worker.ts',
  'backup-process': 'src/backup/schedule/subprocess-main.ts',
  verify: 'src/restore/verify-main.ts',
  preload: 'src/platform/preload-main.ts',
}

await bundleModules({ entryPoints: { index: 'src/index.ts', ...dualFormat, ...scripts }, outdir })
await bundleCommonJs({ entryPoints: dualFormat, outdir, declarations: 'dist' })
