// Tests that the keys of a state from an older release are rewritten once, and again only if that release has written
// to it since.
import { expect, it } from 'vitest'
import type { Logger } from '../../../src/node/ports.ts'
import { NODE_KEY } from '../../../src/storage/state-db/format/keys.ts'
import { HOMES, Writer, latestOf, memoryHome, quiet, textOf, transfer } from './support.ts'

const KEYS = 3_000
const bytes = (text: string): Buffer => Buffer.from(text)

function heard(): { readonly logger: Logger; readonly messages: string[] } {
  const messages: string[] = []
  return { messages, logger: { ...quiet, info: (_fields: object, message: string) => void messages.push(message) } }
}

it('a state from an older release is migrated once at startup, without data loss', async () => {
  const home = await memoryHome()
  const first = await home.open()
  await new Writer(first.current).entry(Array.from({ length: KEYS }, (_, nth) => [`key/${nth}`, bytes(`${nth}`)]))
  new Writer(first.current).rows([['lrow', undefined, bytes('a row')]])
  await first.current.close()
  // The older release does not write this key.
  home.store.damage(1, (key, value) => (key.equals(NODE_KEY.fenced) ? undefined : value))
  for (const isFirst of [true, false]) {
    const { logger, messages } = heard()
    const { current: store } = await home.open({ logger })
    expect(messages.filter((message) => message.startsWith('prepared the state'))).toHaveLength(isFirst ? 1 : 0)
    expect(store.takeRows().get('lrow')).toEqual(bytes('a row'))
    expect(textOf(await latestOf(store, `key/${KEYS - 1}`))).toBe(`${KEYS - 1}`)
    expect(store.meta.liveKeys).toBe(KEYS)
    await new Writer(store).entry([['another', bytes('entry')]])
    await new Writer(store).entry([['another', undefined]])
    await store.close()
  }
})

it.each(HOMES)('a state received as a snapshot needs no migration (%s)', async (_name, makeHome) => {
  const [source, target] = [await makeHome(), await makeHome()]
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
  for (const home of [source, target]) await home.dispose()
})
