// What `npm install` gives to a user: the packed project, installed in an empty folder with the packages that package-lock.json
// names, from npm's cache where they are in there. scripts/release/try-install.sh tries the newest packages and other releases of Node.js.
import { execFile, spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { copyFile, mkdtemp, readFile, readdir, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { until } from '../../support/real-cluster.ts'
import { checkLinks } from '../../conventions/rules/links.ts'
import { describeViolation } from '../../conventions/rules/source.ts'

const run = promisify(execFile)
const ROOT = fileURLToPath(new URL('../../..', import.meta.url))
const ANY_PORT = '127.0.0.1:0'

let folder: string
const at = (...parts: string[]): string => join(folder, ...parts)
const installed = (...parts: string[]): string => at('node_modules', 'quorate', ...parts)

async function exampleOf(page: string, language: string): Promise<string> {
  const text = await readFile(installed('docs', page), 'utf8')
  const [, example] = new RegExp(`^\`\`\`${language}\\n([\\s\\S]*?)^\`\`\``, 'm').exec(text)!
  return example!
}

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-install-'))
  await run('npm', ['pack', '--ignore-scripts', '--pack-destination', folder], { cwd: ROOT })
  const archive = (await readdir(folder)).find((name) => name.endsWith('.tgz'))!
  await writeFile(at('package.json'), '{ "type": "module" }')
  // npm keeps to the versions of a lock file that it finds, and removes what nobody needs.
  await copyFile(join(ROOT, 'package-lock.json'), at('package-lock.json'))
  const options = ['--engine-strict', '--prefer-offline', '--no-audit', '--no-fund']
  await run('npm', ['install', ...options, `./${archive}`], { cwd: folder })
})
afterAll(() => rm(folder, { recursive: true, force: true }))

test('no package is held back by overrides, which do not reach users', async () => {
  expect(JSON.parse(await readFile(installed('package.json'), 'utf8'))).not.toHaveProperty('overrides')
})

test('the installed command runs a node, puts, gets, and stops', async () => {
  const bin = at('node_modules', '.bin', 'quorate')
  const members = ['--name', 'n1', '--initial-cluster', 'n1=127.0.0.1:7701', '--data-dir', at('data')]
  const node = spawn(bin, ['serve', ...members, '--listen', ANY_PORT, '--peer-listen', ANY_PORT])
  onTestFinished(() => void node.kill('SIGKILL'))
  const exitCode = new Promise((resolve) => node.once('exit', resolve))
  let log = ''
  node.stderr.on('data', (text: Buffer) => (log += text.toString()))
  const url = await until(
    () => `the node serves: ${log}`,
    () => /serves (http:[^, ]+)/.exec(log)?.[1],
  )

  await run(bin, ['put', 'greeting', 'hello', '--endpoints', url, '--timeout', '30s'])
  expect((await run(bin, ['get', 'greeting', '--endpoints', url])).stdout).toBe('hello')
  node.kill('SIGTERM')
  expect(await exitCode).toBe(0)
})

test('the installed program names the lines of its sources in stack traces, and has the licences of its packages', async () => {
  const program = `import { main } from ${JSON.stringify(installed('dist', 'cli', 'main.js'))}; await main()`
  const { stderr } = await run(process.execPath, ['--input-type=module', '--eval', program]).catch(
    (error: { stderr: string }) => error,
  )
  expect(stderr).toMatch(/TypeError: .*\n    at .*\n    at main \(src\/cli\/main\.ts:\d+:\d+\)/)
  const licences = await readFile(installed('dist', 'cli', 'licences.txt'), 'utf8')
  expect(licences).toMatch(/^undici \d/m)
})

test('the example of a node in a program runs', async () => {
  await writeFile(at('program.js'), await exampleOf('embedding.md', 'js'))
  expect((await run(process.execPath, ['program.js'], { cwd: folder })).stdout).toBe('hello\n')
})

test('a program in TypeScript compiles, and so do all declarations that it reaches', async () => {
  await writeFile(at('client.ts'), await exampleOf('client.md', 'ts'))
  await writeFile(
    at('node.ts'),
    "import { startNode } from 'quorate'\nexport const start: typeof startNode = startNode\n",
  )
  const compilerOptions = { noEmit: true, strict: true, skipLibCheck: false, target: 'es2022', module: 'nodenext' }
  await writeFile(at('tsconfig.json'), JSON.stringify({ compilerOptions, files: ['client.ts', 'node.ts'] }))
  const compiler = join(ROOT, 'node_modules', 'typescript', 'bin', 'tsc')
  const { stdout } = await run(process.execPath, [compiler, '-p', folder]).catch((error: { stdout: string }) => error)
  expect(stdout).toBe('')
})

const SERVICE = `
async function main() {
  const cluster = await testCluster({ nodes: 1 })
  const client = new Client({ endpoints: cluster.endpoints })
  await client.put('a', 'hello')
  const error = await client.put('a', 'b', { ifRevision: 99 }).catch((caught: unknown) => caught)
  console.log((await client.get('a'))?.text(), error instanceof ClientError && error.code)
  await cluster.close()
}
void main()
`
const NAMES = [
  ['{ Client, ClientError }', 'quorate/client'],
  ['{ testCluster }', 'quorate/testing'],
]
const IMPORTS = NAMES.map(([names, from]) => `import ${names} from '${from}'\n`).join('')

test.each([
  ['an ES module', 'node16', 'ts', 'js'],
  ['an ES module', 'nodenext', 'ts', 'js'],
  ['a CommonJS module', 'node16', 'cts', 'cjs'],
  ['a CommonJS module', 'nodenext', 'cts', 'cjs'],
  ['a bundled module', 'bundler', 'ts', undefined],
])('%s with the resolution %s compiles and runs', async (_, resolution, type, compiled) => {
  const name = `service-${resolution}`
  await writeFile(at(`${name}.${type}`), IMPORTS + SERVICE)
  const module = resolution === 'bundler' ? { module: 'esnext', moduleResolution: 'bundler' } : { module: resolution }
  const compilerOptions = { strict: true, skipLibCheck: false, target: 'es2022', types: ['node'], ...module }
  await writeFile(at('tsconfig.json'), JSON.stringify({ compilerOptions, files: [`${name}.${type}`] }))
  const compiler = join(ROOT, 'node_modules', 'typescript', 'bin', 'tsc')
  const { stdout } = await run(process.execPath, [compiler, '-p', folder]).catch((error: { stdout: string }) => error)
  expect(stdout).toBe('')
  if (compiled === undefined) return
  const printed = await run(process.execPath, [`${name}.${compiled}`], { cwd: folder })
  expect(printed).toMatchObject({ stdout: 'hello PRECONDITION_FAILED\n', stderr: '' })
})

test('the installed pages link only to what is installed', async () => {
  const names = ['README.md', 'CHANGELOG.md', ...(await readdir(installed('docs'))).map((name) => `docs/${name}`)]
  expect(names.length).toBeGreaterThan(5)
  const pages = await Promise.all(names.map(async (path) => ({ path, text: await readFile(installed(path), 'utf8') })))
  // The README sends contributors to a page that it says is in the repository.
  const isThere = (path: string): boolean => path === 'CONTRIBUTING.md' || existsSync(installed(path))
  expect(checkLinks(pages, isThere).map(describeViolation)).toEqual([])
})

test('an older Node.js is told which one is needed', async () => {
  await writeFile(at('older.cjs'), 'delete process.getBuiltinModule')
  const args = ['--require', at('older.cjs'), installed('dist', 'cli', 'quorate.cjs'), '--version']
  await expect(run(process.execPath, args)).rejects.toMatchObject({
    code: 1,
    stderr: `Quorate needs Node.js 20.19 or later, or 22.12 or later; this is ${process.version}.\n`,
  })
})
