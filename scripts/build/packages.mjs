// Packs the server package, `quorate` and `quorate-client`, and prints the paths of the tarballs. Needs an up-to-date
// dist/. Only the server package (server-package.mjs) needs a registry, or npm's cache.
// `quorate-client` is assembled in a temporary directory from the same sources. It has no dependencies.
//
//   npm run pack:all [-- [DIRECTORY] [--scope @SCOPE] [--no-server]]
import { execSync } from 'node:child_process'
import { copyFileSync, cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import { tmpdir } from 'node:os'
import { dirname, join, relative, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { bundleCommonJs, bundleModules, CLIENT_ENTRY_POINTS, manifest } from './common.mjs'
import { addLockedDependencies } from './server-package.mjs'

const { values, positionals } = parseArgs({
  options: { scope: { type: 'string' }, server: { type: 'boolean', default: true } },
  allowPositionals: true,
  allowNegative: true,
})
const scope = values.scope?.replace(/^@/, '') ?? ''
if (!/^(?:[a-z0-9][a-z0-9._-]*)?$/.test(scope)) {
  console.error(`--scope must be an npm scope such as @acme, not ${values.scope}`)
  process.exit(2)
}
const name = scope === '' ? manifest.name : `@${scope}/${manifest.name}`

const README = `# ${name}-client

The TypeScript client of Quorate, a replicated key-value store. It has no dependencies and no native code.

\`\`\`js
import { Client } from '${name}-client'

const client = new Client({ endpoints: 'http://127.0.0.1:7700' })
await client.put('greeting', 'hello')
console.log((await client.get('greeting'))?.text()) // hello
await client.close()
\`\`\`

| Import | Same API as |
|---|---|
| \`${name}-client\` | \`${name}/client\` |
| \`${name}-client/keyv\` | \`${name}/keyv\` |
| \`${name}-client/unstorage\` | \`${name}/unstorage\` |

TypeScript projects also need \`@types/node\`. The server, the CLI, the test cluster (\`${name}/testing\`) and the manual
(\`docs/guides/client.md\`) are in the \`${name}\` package.
`

const clientManifest = {
  name: `${name}-client`,
  version: manifest.version,
  description: 'The client of the Quorate key-value store, without the server.',
  keywords: ['quorate', 'client', 'key-value'],
  license: manifest.license,
  repository: manifest.repository,
  type: 'module',
  engines: manifest.engines,
  // `main` and `types` are for tools that do not read `exports`.
  main: manifest.exports['./client'].require.default,
  types: manifest.exports['./client'].default.types,
  exports: {
    '.': manifest.exports['./client'],
    './keyv': manifest.exports['./keyv'],
    './unstorage': manifest.exports['./unstorage'],
    './package.json': './package.json',
  },
  // @types/node is an optional peer, because npm would otherwise install it in production, and it is larger than the
  // client.
  peerDependencies: manifest.peerDependencies,
  peerDependenciesMeta: { '@types/node': { optional: true } },
}

const destination = resolve(positionals[0] ?? '.')
mkdirSync(destination, { recursive: true })
const staging = mkdtempSync(join(tmpdir(), 'quorate-packages-'))
try {
  const [server, client] = [scope === '' ? '.' : join(staging, 'server'), join(staging, 'client')]
  if (values.server) console.log(packWithDependencies(join(staging, 'bundled')))
  if (scope !== '') assembleServer(server, name)
  await assembleClient(client)
  for (const directory of [server, client]) console.log(join(destination, pack(directory).filename))
} finally {
  rmSync(staging, { recursive: true, force: true })
}

/** Inside, it is named `quorate`, so that it replaces that package in an existing installation. */
function packWithDependencies(directory) {
  assembleServer(directory, manifest.name)
  addLockedDependencies(directory, staging)
  const file = join(destination, `quorate-server-${manifest.version}.tgz`)
  copyFileSync(join(staging, pack(directory, '', staging).filename), file)
  return file
}

function assembleServer(directory, packageName) {
  for (const { path } of pack('.', '--dry-run').files) cpSync(path, join(directory, path))
  // The scripts need the sources, which the package omits.
  const own = { ...manifest, name: packageName, scripts: undefined }
  writeFileSync(join(directory, 'package.json'), `${JSON.stringify(own, undefined, 2)}\n`)
}

async function assembleClient(directory) {
  mkdirSync(directory)
  writeFileSync(join(directory, 'package.json'), `${JSON.stringify(clientManifest, undefined, 2)}\n`)
  writeFileSync(join(directory, 'README.md'), README)
  copyFileSync('LICENSE', join(directory, 'LICENSE'))

  const options = { entryPoints: CLIENT_ENTRY_POINTS, outdir: join(directory, 'dist/bundle') }
  const { outputs } = await bundleModules({ ...options, minifySyntax: true })
  const dependency = Object.values(outputs)
    .flatMap(({ imports }) => imports)
    .find(({ path, external }) => external && !isBuiltin(path))
  if (dependency !== undefined) throw new Error(`The client must have no dependencies, but imports ${dependency.path}.`)
  await bundleCommonJs({ ...options, declarations: join(directory, 'dist') })

  for (const file of reachableDeclarations(Object.values(CLIENT_ENTRY_POINTS))) {
    mkdirSync(dirname(join(directory, file)), { recursive: true })
    copyFileSync(file, join(directory, file))
  }
}

/** Returns the declaration files in dist/ of these sources and of everything that they import. */
function reachableDeclarations(sources) {
  const files = new Set(sources.map((source) => declarationOf(join('dist', relative('src', source)))))
  for (const file of files) {
    for (const [, specifier] of readFileSync(file, 'utf8').matchAll(/(?:from |import\(|import )["'](\.[^"']+)["']/g))
      files.add(declarationOf(join(dirname(file), specifier)))
  }
  return files
}

function declarationOf(path) {
  return path.replace(/\.[jt]s$/, '.d.ts')
}

function pack(directory, flags = '', to = destination) {
  // On Windows, only a shell can run npm. The path is in the environment, where it needs no quoting.
  const env = { ...process.env, npm_config_pack_destination: to }
  const output = execSync(`npm pack --ignore-scripts --json ${flags}`, {
    cwd: directory,
    env,
    encoding: 'utf8',
    maxBuffer: Infinity,
  })
  return Object.values(JSON.parse(output))[0]
}
