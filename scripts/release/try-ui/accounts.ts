// Steps for an account that may read only some keys. They enforce permissions, so they must run last.
import assert from 'node:assert/strict'
import { Client, type Grant } from '../../../src/client/index.ts'
import { chooseFolderAction } from './folders.ts'
import type { Steps, UiSession } from './session.ts'

const SHOP: Grant = { prefix: 'apps/shop/', allow: ['read'] }
const SHARED: Grant = { key: 'shared/currency', allow: ['read'] }

async function logIn(session: UiSession, token: string): Promise<void> {
  await session.page.getByLabel('Token').fill(token)
  await session.button('Log in').click()
}

/** Revokes the token of a user who is editing, and then a permission of one who is watching. */
async function loseAccess(session: UiSession, admin: Client, tokenId: string): Promise<void> {
  await admin.auth.change({ roles: { shop: { grants: [{ ...SHOP, allow: ['read', 'write'] }] } } })
  await session.open('#/keys/apps/shop/?key=apps/shop/currency')
  await session.type('not ')
  await admin.auth.change({ revoke: [tokenId] })
  await session.sees('Your token is no longer valid')
  await session.sees('Your unsaved edits are kept')
  assert.doesNotMatch(await session.page.locator('.top').innerText(), /shop/)
  await logIn(session, (await admin.auth.createToken('shop')).token)
  await session.button('Save').click()
  await session.sees('Saved apps/shop/currency')
  assert.equal((await admin.get('apps/shop/currency'))?.text(), 'not EUR')
  await session.open('#/live/apps/shop/')
  await session.page.getByRole('option', { name: 'not EUR' }).waitFor()
  await admin.auth.change({ roles: { shop: { grants: [SHARED] } } })
  await session.sees(/may be out of date.*all keys with the prefix "apps\/shop\/"/)
}

export const ACCOUNTS: Steps = {
  async 'shows a limited account the keys that it may read, and explains a loss of access'(session) {
    const { client, cluster, page } = session
    for (const key of ['apps/shop/currency', 'apps/other/currency', 'shared/currency']) await client.put(key, 'EUR')
    await using admin = new Client({ endpoints: cluster.urls, token: (await client.auth.init()).token })
    await admin.auth.change({ roles: { shop: { grants: [SHOP] } }, accounts: { shop: { roles: ['shop'] } } })
    const { token, id } = await admin.auth.createToken('shop')
    await session.open('#/keys/')
    await admin.auth.change({ mode: 'enforce' })
    await logIn(session, `“${token}”`)
    await session.sees('This token is not valid, because')
    await logIn(session, token)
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
    // `loseAccess` expects the view to continue from here, which needs its first response.
    await page.getByRole('status').getByText('Live', { exact: true }).waitFor()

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
    await page.keyboard.press('Escape')
    await loseAccess(session, admin, id)
  },
}
