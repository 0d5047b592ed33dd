// Tests the store switcher and the table of stores. It needs its own cluster, because a store's UI is on another port.
import assert from 'node:assert/strict'
import type { Browser } from 'playwright-core'
import { call, StoreCluster } from '../../../test/support/store-cluster.ts'
import { watchFor } from './session.ts'

export async function tryStores(browser: Browser): Promise<void> {
  const cluster = await StoreCluster.start()
  try {
    const page = await browser.newPage()
    page.setDefaultTimeout(60_000)
    const faults = watchFor(page, 'http://127.0.0.1:')
    const main = cluster.machine('n1').url
    const switcher = page.getByRole('combobox', { name: 'Store' })
    const row = (health: string) => page.getByRole('row', { name: new RegExp(`^orders ${health}`) })

    await Promise.all([page.waitForResponse(`${main}/v1/stores`), page.goto(`${main}/#/cluster/`)])
    await page.getByRole('heading', { name: 'Add a member' }).waitFor()
    assert.deepEqual([await switcher.count(), await page.getByRole('table').count()], [0, 0])

    const orders = cluster.url(await cluster.createStore('orders'), 'n1')
    await call('PUT', `${orders}/v1/kv/only-in-orders`, { body: 'x' })
    await row('healthy').waitFor()
    await switcher.selectOption('orders')
    await page.waitForURL(`${orders}/#/cluster/`)
    await page.getByRole('heading', { name: 'This node (orders.n1)' }).waitFor()
    assert.deepEqual([await switcher.inputValue(), await page.title()], ['orders', 'Cluster · orders · Quorate'])
    await page.getByRole('heading', { name: 'Add a member' }).waitFor({ state: 'hidden' })
    await page.getByRole('link', { name: 'Keys' }).click()
    await page.getByText('only-in-orders').first().waitFor()

    await switcher.selectOption('main')
    await page.getByText('This store is empty.').waitFor()
    await page.getByRole('link', { name: 'Cluster', exact: true }).click()
    await cluster.kill('n3')
    await row('degraded').waitFor()
    await page.setViewportSize({ width: 375, height: 700 })
    assert.equal(await page.evaluate(`document.querySelector('.top').offsetWidth`), 375)
    assert.deepEqual(faults, [])
    console.log('lists stores and switches between them')
  } finally {
    await cluster.close()
  }
}
