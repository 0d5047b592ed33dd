// Both packages in a project of Yarn 4. Its default mode, Plug'n'Play, keeps packages in archives and replaces much of
// `node:fs`, so these tests use each part that writes files or starts a thread or a process.
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { directoryWith } from '../../mapreduce/temp-directory.ts'
import { pack } from '../../support/packages.ts'
import { programFor } from '../../support/programs.ts'
import { StoreCluster } from '../../support/store-cluster.ts'

const run = promisify(execFile)

const FILES = {
  'yarn.lock': '',
  'input/é.txt': 'a b a\n',
  'words.mjs': `export const map = (name, text) => text.trim().split(' ').map((word) => [word, 1])
    export const reduce = (word, counts) => [...counts].length`,
  'app.mjs': `import { startNode } from 'quorate'
    import { testCluster } from 'quorate/testing'
    import { Client } from 'quorate-client'
    for (const thread of ['main', 'worker']) {
      const node = await startNode({ dataDir: 'embedded', thread })
      console.log(await node.client({ timeoutMs: 60_000 }).counter('starts').add(1))
      await node.close()
    }
    await (await testCluster()).close()
    const client = new Client({ endpoints: process.argv[2], timeoutMs: 60_000 })
    await (await client.settings('shop/', { greeting: '' }, { cacheFile: 'cache.json' })).close()
    await client.close()`,
}

/** Returns a function that runs Yarn in the project. */
async function install(program, project) {
  const { server, client } = await pack(project)
  const dependencies = { quorate: `file:${server}`, 'quorate-client': `file:${client}` }
  await writeFile(join(project, 'package.json'), JSON.stringify({ dependencies }))
  const env = {
    ...process.env,
    YARN_NPM_REGISTRY_SERVER: (await run('npm', ['config', 'get', 'registry'])).stdout.trim(),
    YARN_GLOBAL_FOLDER: join(project, 'yarn-global'),
    YARN_ENABLE_TELEMETRY: 'false',
    YARN_ENABLE_IMMUTABLE_INSTALLS: 'false',
    XDG_CACHE_HOME: project,
  }
  const yarn = async (...args) => (await run(process.execPath, [program, ...args], { cwd: project, env })).stdout.trim()
  await yarn('install')
  return yarn
}

test("nodes, stores, the CLI and the client work under Plug'n'Play", { timeout: 900_000 }, async (context) => {
  const project = directoryWith(FILES)
  const yarn = await install(programFor(context, 'yarn-4'), project)
  const read = (name) => readFile(join(project, name), 'utf8')
  expect(existsSync(join(project, 'node_modules'))).toBe(false)

  // The nodes get Yarn's environment, but are children of this process, so that it can stop them.
  const NODE_OPTIONS = await yarn('node', '--print', 'process.env.NODE_OPTIONS')
  const backups = join(project, 'backups')
  await mkdir(backups)
  const flags = ['--backup-to', backups, '--backup-log-every', '1s', '--audit-file', join(project, 'audit.log')]
  const cluster = await StoreCluster.create({ nodes: 2, bin: await yarn('bin', 'quorate'), flags })
  onTestFinished(() => cluster.close())
  for (const machine of cluster.machines) machine.start([], { NODE_OPTIONS })
  await cluster.startAll()
  const { url } = cluster.machine('n1')
  const quorate = (...args) => yarn('quorate', ...args, '--endpoints', url, '--timeout', '60s')
  await cluster.put(await cluster.createStore('orders', { on: ['n1'] }), 'n2', 'relayed', 'yes')
  expect(await (await fetch(url, { headers: { accept: 'text/html' } })).text()).toContain('<html')

  await quorate('put', 'shop/greeting', 'hello')
  expect(await yarn('node', 'app.mjs', url)).toBe('1n\n2n')
  expect(await read('cache.json')).toContain('greeting')
  await writeFile(join(project, 'all.jsonl'), 'an earlier export')
  await quorate('export', '--output', 'all.jsonl')
  await quorate('import', 'all.jsonl', '--from-prefix', 'shop/', '--to-prefix', 'copy/')
  expect(await quorate('get', 'copy/greeting')).toBe('hello')
  await quorate('purge', 'copy/greeting')
  expect(await yarn('quorate', 'lock', 'job', '--endpoints', url, '--', 'echo', 'locked')).toBe('locked')
  await quorate('mapreduce', 'words.mjs', 'input', '--output', 'words', '--reducers', '1')
  expect(await read('words/part-00001')).toBe('a\t2\nb\t1\n')
  expect(await read('audit.log')).toContain('shop/greeting')

  await quorate('backup', 'today.backup', '--store', 'main')
  await expect.poll(() => yarn('quorate', 'backup', 'verify', backups, '--all-stores')).toContain('intact')
  await cluster.kill('n1')
  const sources = [['today.backup'], [backups, '--accept-loss'], [cluster.machine('n1').dataDir, '--accept-loss']]
  for (const [at, source] of sources.entries())
    await yarn('quorate', 'restore', ...source, '--data-dir', `restored-${at}`, '--name', 'r', '--copy')
})
