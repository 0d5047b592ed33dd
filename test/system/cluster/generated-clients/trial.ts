// Runs an application with a generated client against a real node, before and after a restore raises its revision.
import { execFile } from 'node:child_process'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterEach, beforeEach, expect } from 'vitest'
import { BIN, LOCAL, RealCluster } from '../../../support/real-cluster.ts'

const TOOLS = fileURLToPath(new URL('../../../../node_modules/.bin', import.meta.url))
const OFFLINE = { REDOCLY_TELEMETRY: 'off', REDOCLY_SUPPRESS_UPDATE_NOTICE: 'true', DOTNET_CLI_TELEMETRY_OPTOUT: '1' }

/** Pairs of a content type and a value in base64. */
const VALUES = [
  ['text/plain; charset=utf-8', 'grün\n'],
  ['application/json', '{"version": 1.10}'],
  ['application/octet-stream', Buffer.of(0, 255, 128, 10)],
].map(([type, value]) => [type, Buffer.from(value).toString('base64')])

let cluster: RealCluster
let directory: string

/** Gives each test a node, and a directory that contains its `openapi.json`. */
export function useNode(): void {
  beforeEach(async () => {
    cluster = await RealCluster.start({ bin: LOCAL, nodes: 1 })
    directory = await mkdtemp(join(tmpdir(), 'quorate-openapi-'))
    await writeFile(pathOf('openapi.json'), (await cluster.node('n1').http('GET', '/v1/openapi.json')).text)
  })
  afterEach(async () => {
    await cluster.close()
    await rm(directory, { recursive: true })
  })
}

export const pathOf = (name: string): string => join(directory, name)

export const run = (program: string, ...args: string[]): Promise<string> =>
  new Promise((resolve, reject) => {
    execFile(program, args, { cwd: directory, env: { ...process.env, ...OFFLINE } }, (error, stdout) =>
      error === null ? resolve(stdout) : reject(new Error(`${error.message}\n${stdout}`)),
    )
  })

/**
 * The application gets a URL, a prefix and the values. It puts and gets each value under its position, lists and
 * counts them, adds -2 to `n`, creates `t` in a transaction, and requests a lock twice. It prints the results as JSON.
 */
export async function expectWorking(program: string, ...args: string[]): Promise<void> {
  const node = cluster.node('n1')
  const check = async (prefix: string) => {
    const results = JSON.parse(await run(program, ...args, node.url, prefix, JSON.stringify(VALUES)))
    const stored = await Promise.all(
      VALUES.map((_, at) => node.http('GET', `/v1/kv/${encodeURIComponent(prefix)}${at}`)),
    )
    const values = VALUES.map(([, value]) => value)
    expect(stored.map(({ body }) => body.toString('base64'))).toEqual(values)
    const { revision } = JSON.parse((await node.http('GET', '/v1/kv')).text)
    const keys = VALUES.map((_, at) => prefix + at)
    expect(results).toEqual({ values, keys, count: 3, sum: '-2', revision, second: 'LOCKED', wasHeld: true })
    return revision
  }
  await check('before/ü +?%/')
  await run(process.execPath, BIN, 'backup', 'backup', '--endpoints', node.url)
  await node.stop()
  await rm(node.dataDir, { recursive: true })
  const member = ['--name', 'n1', '--peer-advertise', node.args[node.args.indexOf('--peer-listen') + 1]!]
  await run(process.execPath, BIN, 'restore', 'backup', '--data-dir', node.dataDir, ...member, '--dead', 'n1')
  await node.start().ready()
  expect(await check('after/')).toBeGreaterThan(2 ** 32)
}

const PRELUDE = `
const [baseUrl, prefix, json] = process.argv.slice(2)
const blobs = (JSON.parse(json) as string[][]).map(([type, value]) => new Blob([Buffer.from(value, 'base64')], { type }))
const base64Of = async (blob: Blob) => Buffer.from(await blob.arrayBuffer()).toString('base64')
const values: string[] = []
const creation = {
  if: [{ key: prefix + 't', version: 0 }, { key: prefix + 'n', modRevision: { '>': 0 } }],
  then: [{ put: { key: prefix + 't', value: 'x', ttl: '30d' } }],
}`

/** The application must also compile. */
export async function expectWorkingTypeScript(source: string): Promise<void> {
  await writeFile(pathOf('application.mts'), PRELUDE + source)
  const types = ['--types', 'node', '--typeRoots', join(TOOLS, '../@types'), '--skipLibCheck']
  await run(
    join(TOOLS, 'tsc'),
    '--strict',
    '--noEmit',
    '--module',
    'preserve',
    '--target',
    'es2022',
    ...types,
    'application.mts',
  )
  await run(join(TOOLS, 'esbuild'), 'application.mts', '--bundle', '--format=esm', '--outfile=application.mjs')
  await expectWorking(process.execPath, 'application.mjs')
}
