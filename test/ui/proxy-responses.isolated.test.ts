// Tests that the web UI draws conclusions about a key only from a node's response.
import { afterAll, expect, it, vi } from 'vitest'

vi.stubGlobal('location', { origin: 'http://127.0.0.1', pathname: '/' })
vi.stubGlobal('sessionStorage', { getItem: () => null })
vi.stubGlobal('document', new EventTarget())
// The UI's modules start timers when they are loaded.
vi.useFakeTimers({ toFake: ['setInterval'] })
const { deleteKey, readKey, readMetadata } = await import('../../src/ui/api-client/keys.ts')
vi.useRealTimers()
afterAll(() => vi.unstubAllGlobals())

function giveUp(error) {
  throw error
}

it.each([
  [404, 'no route'],
  [404, '{"code":"KEY_NOT_FOUND"}'],
  [200, '<h1>Sign in</h1>'],
])('the response %i %s of a proxy is neither a value, a missing key nor a write', async (status, body) => {
  vi.stubGlobal('fetch', async () => new Response(body, { status }))
  for (const call of [readKey, readMetadata, (key) => deleteKey(key, 2, giveUp)])
    await expect(call('a')).rejects.toMatchObject({ code: 'UNREACHABLE' })
})

it("a node's 404 means that the key does not exist", async () => {
  vi.stubGlobal('fetch', async () => new Response(null, { status: 404, headers: { 'Quorate-Node': 'n1' } }))
  expect(await readMetadata('a')).toMatchObject({ revision: 0 })
})
