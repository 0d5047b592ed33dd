// Serving the web UI: content negotiation, security headers, caching, and confinement to its own files.
import { mkdtemp, mkdir, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { expect, it, onTestFinished } from 'vitest'
import { uiAssets } from '../../../src/server/ui-assets.ts'
import { expectInjectedProblem, openApp } from './harness.ts'

const HTML = '<script>{}</script><link href="ui/look.css" /><script type="module" src="ui/app.js"></script>'
const BROWSER = 'text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8'

/** Serves a directory that contains these files. */
async function openPage(files: Record<string, string> = { 'index.html': HTML, 'app.js': 'export {}' }) {
  const parent = await mkdtemp(join(tmpdir(), 'quorate-page-'))
  onTestFinished(() => rm(parent, { recursive: true }))
  await mkdir(join(parent, 'ui', 'folder.js'), { recursive: true })
  await writeFile(join(parent, 'secret.js'), 'secret')
  await writeFile(join(parent, 'ui', 'notes'), 'no type')
  for (const [name, text] of Object.entries(files)) await writeFile(join(parent, 'ui', name), text)
  const { app } = await openApp({ findUiFile: uiAssets(join(parent, 'ui')) })
  return (url: string, headers: Record<string, string> = {}, method: 'GET' | 'HEAD' = 'GET') =>
    app.server.inject({ url, headers, method })
}

it('is served at / to browsers, while other clients get links', async () => {
  const ask = await openPage()
  const page = await ask('/', { accept: BROWSER })
  expect(page.statusCode).toBe(200)
  expect(page.payload).toMatch(/^<script>/)
  expect(page.headers).toMatchObject({ 'content-type': 'text/html; charset=utf-8', 'quorate-node': 'n1' })
  for (const accept of ['*/*', 'application/json', 'text/html;q=0.5, application/json', ''])
    expect((await ask('/', { accept })).json()).toMatchObject({ name: 'quorate' })
  const { app } = await openApp()
  expect((await app.server.inject({ url: '/', headers: { accept: BROWSER } })).json()).toHaveProperty('links')
})

it('may load and run only files from this node', async () => {
  const ask = await openPage()
  const { headers } = await ask('/', { accept: BROWSER })
  // The digest of the inline script `{}`.
  const hash = 'sha256-RBNvo1WzZ4oRRq0W9+hknpT7T8If536DEMBg9hyq/4o='
  expect(headers['content-security-policy']).toContain(
    `default-src 'none'; script-src 'self' '${hash}'; style-src 'self'`,
  )
  expect(headers['content-security-policy']).toContain("frame-ancestors 'none'; require-trusted-types-for 'script'")
  expect(headers).toMatchObject({ 'x-content-type-options': 'nosniff', 'referrer-policy': 'no-referrer' })
  expect(headers).toMatchObject({ 'x-frame-options': 'DENY' })
})

it('serves files with ETags, compressed if the client accepts it', async () => {
  const ask = await openPage()
  const file = await ask('/ui/app.js')
  expect([file.payload, file.headers['content-type']]).toEqual(['export {}', 'text/javascript; charset=utf-8'])
  const etag = file.headers['etag'] as string
  const known = await ask('/ui/app.js', { 'if-none-match': `"x", ${etag}` })
  expect([known.statusCode, known.payload]).toEqual([304, ''])
  const zipped = await ask('/ui/app.js', { 'accept-encoding': 'br, gzip;q=0.8' })
  expect([zipped.headers['content-encoding'], gunzipSync(zipped.rawPayload).toString()]).toEqual(['gzip', 'export {}'])
  const plain = await ask('/ui/app.js', { 'accept-encoding': 'gzip;q=0' })
  expect(plain.headers).not.toHaveProperty('content-encoding')
  expect((await ask('/ui/app.js', {}, 'HEAD')).payload).toBe('')
})

it('lets browsers cache a file indefinitely if the URL has its current version', async () => {
  const ask = await openPage()
  const page = await ask('/', { accept: BROWSER })
  expect(page.headers['cache-control']).toBe('no-cache')
  // The URL of a missing file is left unchanged.
  const [, address = ''] = /^<script>{}<\/script><link href="ui\/look.css" \/>.*src="([^"]+)"/.exec(page.payload) ?? []
  expect(address).toMatch(/^ui\/app\.js\?v=[\w-]{22}$/)
  const file = await ask(`/${address}`)
  expect([file.payload, file.headers['cache-control']]).toEqual(['export {}', 'public, max-age=31536000, immutable'])
  // This version comes from a page that a node of another release served behind the same address.
  const other = await ask('/ui/app.js?v=other')
  expect([other.payload, other.headers['cache-control']]).toEqual(['export {}', 'no-cache'])
  const changed = await (await openPage({ 'index.html': HTML, 'app.js': 'export { }' }))('/', { accept: BROWSER })
  expect(changed.payload).not.toBe(page.payload)
  expect(changed.headers['etag']).not.toBe(page.headers['etag'])
})

it('is built as a few files that work under any path, with the licenses of bundled packages', async () => {
  const { app } = await openApp({ findUiFile: uiAssets() })
  const page = await app.server.inject({ url: '/', headers: { accept: BROWSER } })
  const addresses = Array.from(page.payload.matchAll(/<(?:link|script)[^>]* (?:href|src)="([^"]+)"/g), ([, at]) => at)
  expect(addresses).toHaveLength(4)
  for (const address of addresses) {
    expect(address).toMatch(/^ui\/.*\?v=/)
    expect((await app.server.inject({ url: `/${address}` })).statusCode).toBe(200)
  }
  expect((await app.server.inject({ url: '/ui/moving-data.txt' })).payload).toContain('quorate export')
  const licences = (await app.server.inject({ url: '/ui/licences.txt' })).payload
  for (const name of ['preact', 'htm', 'uplot', '@codemirror/view', '@lezer/lr', 'style-mod'])
    expect(licences).toMatch(new RegExp(`^${name} \\d[^]*?Permission is hereby granted`, 'm'))
})

it('gives no access to other files', async () => {
  const ask = await openPage()
  for (const name of [
    '',
    'none.js',
    'notes',
    'folder.js',
    '../secret.js',
    '..%2fsecret.js',
    'folder.js/../../secret.js',
    '/etc/passwd',
  ])
    expectInjectedProblem(await ask(`/ui/${name}`), 404, 'NOT_FOUND')
  expectInjectedProblem(await ask('/ui/index.html?x'), 400, 'BAD_PARAMETER')
})
