// Steps that check that each view follows the cluster, or says that it does not.
import assert from 'node:assert/strict'
import { Client } from '../../../src/client/index.ts'
import { until } from '../../../test/support/real-cluster.ts'
import { chooseFolderAction } from './folders.ts'
import type { Steps, UiSession } from './session.ts'

/** Runs `work` while the page's watches fail. */
async function withoutWatches(session: UiSession, work: () => Promise<unknown>): Promise<void> {
  await session.page.route(/v1\/watch/, (route) => route.abort())
  await session.sees('Interrupted')
  await work()
  await session.page.unroute(/v1\/watch/)
}

export const FOLLOWING: Steps = {
  async 'follows the queue of a lock and the keys of a lease, among many leases without keys'(session) {
    const { cluster, page } = session
    await using client = new Client({ endpoints: cluster.urls })
    const grant = async (): Promise<string> =>
      (JSON.parse((await cluster.node('n1').http('POST', '/v1/leases', '{"ttl":"10m"}')).text) as { id: string }).id
    const ids: string[] = []
    while (ids.length < 1_100) ids.push(...(await Promise.all(Array.from({ length: 20 }, grant))))
    const lease = ids.toSorted().at(-1)!
    for (const key of ['leased/a', 'leased/b']) await client.put(key, '', { lease })
    await client.lock('queued')
    const waiters = [1, 2, 3, 4].map(() => new AbortController())
    const waits = waiters.map(({ signal }, at) => client.lock('queued', { owner: `waiter-${at}`, signal }))
    const ended = Promise.allSettled(waits)
    await session.open('#/locks/')
    await session.button('4 waiting').click()
    await session.button('2 keys').click()
    await until('all waiters are listed', async () => (await page.getByText(/^waiter-/).count()) === 4)
    await client.put('leased/c', '', { lease })
    for (const waiter of waiters) waiter.abort()
    await ended
    await page.getByRole('link', { name: 'leased/c' }).waitFor()
    await until('no waiter is listed', async () => (await page.getByText(/^waiter-/).count()) === 0)
  },

  async 'marks search results as old, and updates them after a save'(session) {
    const { client, page } = session
    for (const key of ['found/a', 'found/b']) await client.put(key, 'old')
    await session.open('#/keys/found/?key=found/a')
    await page.getByPlaceholder('Find').fill('found')
    await session.sees('2 results')
    await client.delete('found/b')
    await session.button('Refresh').click()
    await session.sees('1 result')
    await session.type('not ')
    await page.keyboard.press('Control+s')
    await page.getByRole('option', { name: 'not old' }).waitFor()
  },

  async 'keeps the changes and their times across outages and visits to a key, and shows a gap'(session) {
    const { client, page } = session
    await session.open('#/live/gap/')
    await page.getByRole('status').getByText('Live').waitFor()
    await withoutWatches(session, async () => {
      await client.put('gap/late', 'x')
      await client.delete('gap/late')
      const endMs = Date.now() + 3_000
      await until('the changes are old', async () => Date.now() > endMs)
    })
    const changes = []
    for await (const change of client.history('gap/late')) changes.push(change)
    const times = changes.map(({ modifiedAt }) => modifiedAt!.toLocaleTimeString([], { hourCycle: 'h23' })).join()
    await until(`the times are ${times}`, async () => (await page.locator('.time').allTextContents()).join() === times)
    await page.getByRole('option', { name: 'put' }).click()
    await page.getByRole('heading', { name: 'gap/late' }).waitFor()
    await page.goBack()
    await session.sees('2 changes')
    await withoutWatches(session, async () => {
      await client.put('gap/missed', 'x')
      await client.compact((await client.put('other', 'x')).revision)
    })
    await session.sees('Changes are missing here')
  },

  async 'works with eight tabs of Live'(session) {
    const { client, page } = session
    const tabs = await Promise.all(Array.from({ length: 8 }, () => page.context().newPage()))
    for (const tab of tabs) {
      await tab.goto(page.url().replace(/#.*/, '#/live/tabs/'))
      await tab.getByRole('status').getByText('Live').waitFor()
    }
    await client.put('tabs/key', 'x')
    for (const tab of tabs) await tab.getByRole('option', { name: 'tabs/key' }).waitFor()
    await Promise.all(tabs.map((tab) => tab.close()))
  },

  async 'says that an undo without a response may have been applied'(session) {
    await session.client.put('undone/a', 'x')
    await chooseFolderAction(session, 'undone/', 'Delete')
    await session.button('Delete 1 key').click()
    await session.sees('Deleted 1 key in undone/')
    await session.page.route(/v1\/revert/, (route) => route.fetch().then(() => route.abort()), { times: 1 })
    await session.button('Undo').last().click()
    await session.sees('may have been applied')
    assert.equal(await session.value('undone/a'), 'x')
  },

  async 'sorts the callers, and shows the value under the pointer in a chart'(session) {
    const { page } = session
    await session.open('#/clients/')
    await session.sees('web page')
    await session.button('Writes').click()
    const cells = await page.locator('.callers td:nth-child(4)').allTextContents()
    const writes = cells.map((text) => Number(text.replaceAll(/\D/g, '')))
    assert.deepEqual(
      writes,
      writes.toSorted((a, b) => b - a),
    )
    await session.open('#/figures/')
    await page.locator('.u-over').first().hover()
    await session.sees(/^Revisions at \d/)
  },
}
