// Tests that the keys of a state from an older release are rewritten once, and again only if that release has written
// to it since.
import { expect, it } from 'vitest'
import type { Logger } from '../../../src/node/ports.ts'
import { NODE_KEY } from '../../../src/storage/state-db/format/keys.ts'
import { FIXTURES, Writer, latestOf, memoryFixture, quiet, textOf, transfer } from './support.ts'

const KEYS = 3_000
const bytes = (text: string): Buffer => Buffer.from(text)

function heard(): { readonly logger: Logger; readonly messages: string[] } {
  const messages: string[] = []
  return { messages, logger: { ...quiet, info: (_fields: object, message: string) => void messages.push(message) } }
}

it('a state from an older release is migrated once at startup, without data loss', async () => {
  const fixture = await memoryFixture()
  const first = await fixture.open()
  await new Writer(first.current).entry(Array.from({ length: KEYS }, (_, nth) => [`key/${nth}`, bytes(`${nth}`)]))
  new Writer(first.current).rows([['lrow', undefined, bytes('a row')]])
  await first.current.close()
  // The older release does not write this key.
  fixture.store.damage(1, (key, value) => (key.equals(NODE_KEY.fenced) ? undefined : value))
  for (const isFirst of [true, false]) {
    const { logger, messages } = heard()
    const { current: store } = await fixture.open({ logger })
    expect(messages.filter((message) => message.startsWith('migrated the state'))).toHaveLength(isFirst ? 1 : 0)
    expect(new Map(store.takeRows()).get('lrow')).toEqual(bytes('a row'))
    expect(textOf(await latestOf(store, `key/${KEYS - 1}`))).toBe(`${KEYS - 1}`)
    expect(store.meta.liveKeys).toBe(KEYS)
    await new Writer(store).entry([['another', bytes('entry')]])
    await new Writer(store).entry([['another', undefined]])
    await store.close()
  }
})

it.each(FIXTURES)('a state received as a snapshot needs no migration (%s)', async (_name, makeFixture) => {
  const [source, target] = [await makeFixture(), await makeFixture()]
  const { current: store } = await source.open()
  await new Writer(store).entry([['a', bytes('1')]])
  await store.drain()
  const states = await target.open()
  await states.install(await transfer(store, states))
  await states.finishInstall()
  await states.current.close()
  const { logger, messages } = heard()
  const { current: again } = await target.open({ logger })
  expect(messages).toEqual([])
  expect(textOf(await latestOf(again, 'a'))).toBe('1')
  for (const open of [store, again]) await open.close()
  for (const fixture of [source, target]) await fixture.dispose()
})
