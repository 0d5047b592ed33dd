// The test data and the background write load.
import type { Client } from '../../../src/client/index.ts'

export const HOSTILE = '<img src=x onerror=alert(1)>'
/** Three kinds of line endings, and trailing spaces that a careless editor would remove. */
export const MIXED = 'a \nb\r\n\tc\rd  \n\n'
const LARGE = 'x'.repeat(99).concat('\n').repeat(10_486).slice(0, 1_048_576)
export const ODD_JSON = '{"n":12345678901234567890.10,"n":-0}'

/** Writes continuously until the returned function is called. */
export function load(client: Client): () => Promise<void> {
  const ending = new AbortController()
  const run = async (): Promise<void> => {
    for (let number = 0; !ending.signal.aborted; number++)
      // Some writes fail while there is no quorum.
      await Promise.allSettled([client.put(`load/${number % 100}`, String(number)), client.get('load/1')])
  }
  const running = Promise.all([run(), run(), run(), run()])
  return async () => {
    ending.abort()
    await running
  }
}

export async function fill(client: Client, keys: number): Promise<void> {
  for (let first = 0; first < keys; first += 1_000)
    await Promise.all(
      Array.from({ length: 1_000 }, (_, at) => client.put(`many/${String(first + at).padStart(7, '0')}`, 'x')),
    )
  await client.put(HOSTILE, HOSTILE)
  await client.put('values/mixed', MIXED)
  await client.put('values/large', LARGE)
  await client.put('values/json', '{"n":1}')
  await client.put('values/json', ODD_JSON, { ttlMs: 3_600_000 })
  await client.lock('nightly', { owner: 'worker' })
}
