// A deployment removes the built package while an application is running, before its client has made a call.
import { execFile } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { LOCAL, RealCluster } from '../../support/real-cluster.ts'

let cluster
beforeAll(async () => void (cluster = await RealCluster.start({ nodes: 1, bin: LOCAL })))
afterAll(() => cluster.close())

const programOf = (load) => `
import { renameSync } from 'node:fs'
import { createRequire } from 'node:module'
const { Client } = ${load}
renameSync('node_modules/quorate', 'removed')
const [client, closed] = [1, 2].map(() => new Client({ endpoints: process.argv[1] }))
const options = { timeoutMs: 500 }
const calls = [client.get('a', options), client.put('a', '', options), client.mirror('a', options).ready, closed.get('a', options)]
const errors = await Promise.all(calls.map((call) => call.catch((error) => error)))
await closed.close()
console.log([...new Set(errors.map(({ code, outcome }) => code + ' ' + outcome))].join())
renameSync('removed', 'node_modules/quorate')
await client.put('a', 'written', { timeoutMs: 60000 })
console.log((await client.get('a', { timeoutMs: 60000 })).text())
await client.close()
`

async function run(program) {
  const cwd = mkdtempSync(join(tmpdir(), 'quorate-reinstall-'))
  onTestFinished(() => rmSync(cwd, { recursive: true }))
  for (const path of ['package.json', 'dist/bundle'])
    cpSync(path, join(cwd, 'node_modules/quorate', path), { recursive: true })
  const args = ['--input-type=module', '--eval', program, cluster.urls[0]]
  return (await promisify(execFile)(process.execPath, args, { cwd })).stdout
}

test.each([
  ['an ES module', "await import('quorate/client')"],
  ['CommonJS', "createRequire(process.cwd() + '/')('./node_modules/quorate/dist/bundle/client.cjs')"],
])('calls reject while the package is missing, and work when it is back: %s', async (_, load) => {
  expect(await run(programOf(load))).toBe('UNAVAILABLE not-applied\nwritten\n')
})

test('a client that was created earlier does not need the package any more', async () => {
  const program = `
    import { rmSync } from 'node:fs'
    import { Client } from 'quorate/client'
    const [client, other] = [1, 2].map(() => new Client({ endpoints: process.argv[1], timeoutMs: 60000 }))
    await other.close()
    rmSync('node_modules', { recursive: true })
    console.log(await client.get('missing'))
    await client.close()`
  expect(await run(program)).toBe('undefined\n')
})
