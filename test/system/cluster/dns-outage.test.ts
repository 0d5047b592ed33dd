// The system's resolver reports both a deleted name and a DNS outage as ENOTFOUND. Only the first discards addresses.
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { skipWithoutNamespaces } from '../../support/programs.ts'

const NAMESPACES = '-rnm'

// The name server needs private namespaces, which `unshare` and `ip` provide only on Linux.
it('short and full names keep their addresses until DNS denies them', async (context) => {
  skipWithoutNamespaces(context)
  const directory = mkdtempSync(join(tmpdir(), 'quorate-dns-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const program = fileURLToPath(new URL('../../support/dns-outage.ts', import.meta.url))
  const args = [NAMESPACES, process.execPath, '--import', 'tsx', program, directory]
  const { stdout } = await promisify(execFile)('unshare', args)
  const [kept, forgotten] = ['127.0.0.1', 'ENOTFOUND'].map((result) => [result, result, result])
  expect(JSON.parse(stdout)).toEqual({
    works: kept,
    'is deleted': forgotten,
    'has no address': forgotten,
    fails: kept,
    rejects: kept,
    'is silent': kept,
    'is stopped': kept,
  })
})
