// Steps in which another client changes the key that the user is editing.
import assert from 'node:assert/strict'
import { until } from '../../../test/support/real-cluster.ts'
import type { Steps, UiSession } from './session.ts'

async function edit(session: UiSession, key: string): Promise<void> {
  await session.client.put(key, 'one\ntwo\n')
  await session.open(`#/keys/?key=${key}`)
  await session.type('mine ')
}

export const CONFLICTS: Steps = {
  async 'overwrites a change only on request, however often the user saves or leaves'(session) {
    const { client, page } = session
    await edit(session, 'conflict/saved')
    await client.put('conflict/saved', 'one\ntheirs\n')
    await session.button('Save').dblclick({ delay: 100 })
    await session.sees('while you were editing. Your version is in green')
    await page.keyboard.press('Control+s')
    await session.open('#/live/')
    await session.sees('Changes appear here')
    await session.open('#/keys/')
    await page.locator('.drafts').getByRole('link', { name: 'conflict/saved' }).click()
    await session.sees('while you were editing. Your version is in green')
    await session.button('Save').click({ force: true })
    const { revision } = await client.put('conflict/saved', 'one\nlater\n')
    // The button that overwrites takes the place of this one.
    await session.button('Compare').dblclick({ delay: 50 })
    await page.locator('.cm-deletedChunk', { hasText: 'later' }).waitFor()
    assert.equal((await client.get('conflict/saved'))?.revision, revision)
    await session.confirm('Overwrite')
    await session.hasValue('conflict/saved', 'mine one\ntwo\n')
  },

  async 'asks before an upload or a deletion discards a draft, and keeps it during a revert'(session) {
    const { client, page } = session
    await edit(session, 'conflict/draft')
    await page.locator('input[type=file]').setInputFiles({ name: 'a', mimeType: 'text/plain', buffer: Buffer.of(97) })
    await session.button('Cancel').click()
    await session.button('Delete the key').click()
    await session.button('Cancel').click()
    const { revision } = await client.put('conflict/draft', 'theirs')
    await session.button('History').click()
    await page.getByRole('option', { name: new RegExp(`current.*r${revision}`) }).waitFor()
    await page.getByRole('button', { name: /^Revert to r\d+$/ }).click()
    await page.getByRole('dialog').getByRole('button', { name: 'Revert' }).click()
    await session.hasValue('conflict/draft', 'one\ntwo\n')
    await page.locator('.cm-line', { hasText: 'mine one' }).waitFor()
    await session.confirm('Discard')
  },

  async 'takes no save of its own for a conflict'(session) {
    await edit(session, 'conflict/slow')
    const held = await session.holdSave()
    await session.open('#/keys/?key=conflict/saved')
    await session.open('#/keys/?key=conflict/slow')
    await held.continue()
    await session.sees(/^version 2$/)
    assert.equal(await session.page.locator('.panel .strip').count(), 0)
  },

  async 'does not delete a value that the user has not seen'(session) {
    const { client, page } = session
    await page.route(/kv64.*client=/, (route) => client.put('conflict/slow', 'theirs').then(() => route.continue()), {
      times: 1,
    })
    await session.button('Delete the key').click()
    await session.sees('conflict/slow was not deleted, because it has changed')
    await until('the new value is shown', async () => (await session.text()) === 'theirs')
  },
}
