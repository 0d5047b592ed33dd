// Searching key names with the `contains` parameter.
import { expect, it } from 'vitest'
import { expectInjectedProblem, openApp } from './harness.ts'

it('finds keys that contain all words, in any order and case', async () => {
  const { app } = await openApp()
  for (const key of ['config/web/Timeout', 'config/web/port', 'times/web', 'grÖße/web', 'weB'])
    await app.server.inject({ method: 'PUT', url: `/v1/kv/${encodeURIComponent(key)}`, payload: 'x' })
  await app.server.inject({ method: 'PUT', url: '/v1/kv/x/%ff/web', payload: 'x' })
  const search = async (query: string): Promise<{ keys: unknown[]; cursor: string }> => {
    const page = (await app.server.inject(`/v1/kv?${query}`)).json()
    return { keys: page.entries.map(({ key, key64 }) => key ?? key64), cursor: page.cursor }
  }
  expect((await search('contains=web+time')).keys).toEqual(['config/web/Timeout', 'times/web'])
  expect((await search('contains=%20TIME%20&prefix=c&keysOnly')).keys).toEqual(['config/web/Timeout'])
  expect((await search('contains=gr%C3%B6%C3%9Fe')).keys).toEqual(['grÖße/web'])
  expect((await search('contains=x/+web')).keys).toEqual(['eC__L3dlYg'])
  expect((await search('contains=nowhere')).keys).toEqual([])
  const { cursor } = await search('contains=web&limit=2')
  expect((await search(`contains=web&limit=2&cursor=${cursor}`)).keys).toEqual(['grÖße/web', 'times/web'])
  for (const query of [
    `contains=port&cursor=${cursor}`,
    'contains=',
    'contains=+',
    'contains=a&separator=/',
    'contains=a&countOnly',
  ])
    expectInjectedProblem(await app.server.inject(`/v1/kv?${query}`), 400, 'BAD_PARAMETER')
})
