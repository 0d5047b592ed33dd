// Steps for an account that may read only some keys. They enforce permissions, so they must run last.
import assert from 'node:assert/strict'
import { Client, type Grant } from '../../../src/client/index.ts'
import { chooseFolderAction } from './folders.ts'
import type { Steps } from './session.ts'

const SHOP: Grant = { prefix: 'apps/shop/', allow: ['read'] }
const SHARED: Grant = { key: 'shared/currency', allow: ['read'] }

export const ACCOUNTS: Steps = {
  async 'shows a limited account the keys that it may read'(session) {
    const { client, cluster, page } = session
    for (const key of ['apps/shop/currency', 'apps/other/currency', 'shared/currency']) await client.put(key, 'EUR')
    await using admin = new Client({ endpoints: cluster.urls, token: (await client.auth.init()).token })
    await admin.auth.change({ roles: { shop: { grants: [SHOP] } }, accounts: { shop: { roles: ['shop'] } } })
    const { token } = await admin.auth.createToken('shop')
    await session.open('#/keys/')
    await admin.auth.change({ mode: 'enforce' })
    await page.getByLabel('Token').fill(token)
    await session.button('Log in').click()
    await page.waitForURL(/#\/keys\/apps\/shop\/$/)
    await session.sees('EUR')
    await chooseFolderAction(session, 'apps/shop/', 'Delete')
    await session.button('Delete 1 key').click()
    await page
      .getByRole('dialog')
      .getByText(/permission/)
      .waitFor()
    await page.keyboard.press('Escape')
    assert.equal((await admin.get('apps/shop/currency'))?.text(), 'EUR')
    await session.open('#/locks/')
    await session.sees('you see only the names that you may lock')
    assert.equal(await page.getByText('None.').count(), 0)
    await session.open('#/live/')
    await page.waitForURL(/#\/live\/apps\/shop\/$/)

    await admin.auth.change({ roles: { shop: { grants: [SHOP, SHARED] } } })
    await session.open('#/keys/')
    await session.sees('2 items')
    const names = page.locator('.side .row .name')
    assert.deepEqual(await names.allTextContents(), ['apps/shop/', 'shared/currency'])
    await page.getByLabel('Find keys that contain').fill('currency')
    await session.sees(/^2 results$/)
    assert.deepEqual(await names.allTextContents(), ['apps/shop/currency', 'shared/currency'])
    await session.open('#/keys/apps/other/')
    await session.sees(/permission/)
    await page.keyboard.press('Control+k')
    await page.getByRole('dialog').locator('input').fill('currency')
    await session.sees('apps/shop/currency')
  },
}
