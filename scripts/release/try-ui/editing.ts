// Steps that edit values and revert to earlier ones.
import assert from 'node:assert/strict'
import { until } from '../../../test/support/real-cluster.ts'
import { MIXED, ODD_JSON } from './content.ts'
import type { Steps } from './session.ts'

export const EDITING: Steps = {
  async 'preserves all bytes that were not edited'(session) {
    await session.open('#/keys/values/?key=values/mixed')
    await session.type('!')
    await session.page.keyboard.press('Control+s')
    await session.hasValue('values/mixed', `!${MIXED}`)
  },

  async 'pretty-prints JSON and saves it as displayed, preserving numbers and the lease'(session) {
    await session.open('#/keys/values/?key=values/json')
    await session.page.locator('.cm-line', { hasText: /^ {2}"n": 12345678901234567890\.10,$/ }).waitFor()
    // Nothing has been edited yet.
    await session.page.locator('button[aria-disabled=true]', { hasText: 'Save' }).waitFor()
    await session.type(' ')
    await session.button('Save').click()
    await session.hasValue('values/json', ' {\n  "n": 12345678901234567890.10,\n  "n": -0\n}')
    assert((await session.client.get('values/json'))?.lease !== undefined, 'the lease is gone')
    await session.sees(/^expires in/)
  },

  async 'compares earlier values and reverts to one, with a note'(session) {
    await session.button('History').click()
    await session.page.getByLabel('Note').fill('as it was')
    await session.page.getByRole('button', { name: /^Revert to r\d+$/ }).click()
    await session.page.getByRole('dialog').getByRole('button', { name: 'Revert' }).click()
    await session.hasValue('values/json', ODD_JSON)
    await session.sees(/^changed .* by web page$/)
    await session.button('History').click()
    await session.page.getByRole('option', { name: 'as it was' }).waitFor()
  },

  async 'reverts to the selected value, after a confirmation'(session) {
    const { client, page } = session
    await client.put('selected', 'first')
    const { revision } = await client.put('selected', 'second')
    for (const value of ['third', 'fourth']) await client.put('selected', value)
    await session.open('#/keys/?key=selected')
    await session.button('History').click()
    await page.getByRole('option', { name: 'second' }).click()
    await session.button(`Revert to r${revision}`).click()
    await session.button('Cancel').click()
    assert.equal(await session.value('selected'), 'fourth')
    await session.button(`Revert to r${revision}`).click()
    await page.getByRole('dialog').getByRole('button', { name: 'Revert' }).click()
    await session.hasValue('selected', 'second')
  },

  async 'shows the history of a folder, and reverts it except for one key'(session) {
    const { client, page } = session
    await Promise.all(['color', 'count', 'size'].map((name) => client.put(`folder/${name}`, 'good')))
    for (const name of ['color', 'count', 'size']) await client.put(`folder/${name}`, 'bad')
    await client.put('folder/new', 'bad')
    await session.open('#/keys/folder/')
    await session.button('Folder history').click()
    const changes = page.getByRole('listbox', { name: 'folder history' })
    await changes.getByRole('option', { name: 'color bad' }).waitFor()
    assert.equal(await changes.getByRole('option', { selected: true }).count(), 0)
    await changes.getByRole('option', { name: 'color bad' }).click()
    await page.getByRole('checkbox', { name: 'Revert count' }).uncheck()
    // The selection survives the choice of another change, and a visit to a key.
    await changes.getByRole('option', { name: 'size bad' }).click()
    await changes.getByRole('option', { name: 'color bad' }).click()
    await page.getByRole('link', { name: 'color' }).click()
    await page.getByRole('heading', { name: 'folder/color' }).waitFor()
    await page.goBack()
    await session.button('Revert 2 keys, delete 1 key').click()
    await session.button('Cancel').click()
    assert.equal(await session.value('folder/new'), 'bad')
    await session.button('Revert 2 keys, delete 1 key').click()
    await page.getByRole('dialog').getByRole('button', { name: 'Revert' }).click()
    await session.hasValue('folder/color', 'good')
    assert.deepEqual(
      [await session.value('folder/size'), await session.value('folder/count'), await session.value('folder/new')],
      ['good', 'bad', undefined],
    )
    // The latest change is now the revert itself.
    await changes.getByRole('option', { name: '3 keys: ' }).waitFor()
  },

  async 'highlights YAML, and shows revisions in its history'(session) {
    const { revision } = await session.client.put('values/yaml', 'web:\n  port: 80\n')
    await session.open('#/keys/values/?key=values/yaml')
    await session.page.getByRole('button', { name: 'YAML', exact: true, pressed: true }).waitFor()
    await session.page.locator('.cm-line span', { hasText: /^port$/ }).waitFor()
    await session.button('History').click()
    await session.sees(new RegExp(`^r${revision}$`))
  },

  async 'truncates a large value'(session) {
    await session.open('#/keys/values/?key=values/large')
    await session.sees('Showing the first 64 KiB of 1 MiB.')
    await session.button('Edit all').click()
    await session.type('!')
    await session.page.keyboard.press('Backspace')
    const downloading = session.page.waitForEvent('download')
    await session.button('Download the value').click()
    assert.equal((await downloading).suggestedFilename(), 'large')
  },

  async 'undoes a deletion'(session) {
    await session.client.put('values/gone', 'text')
    await session.open('#/keys/values/?key=values/gone')
    await session.button('Delete the key').click()
    await until('the key is gone', async () => (await session.value('values/gone')) === undefined)
    await session.button('New key').click()
    for (let notices = 0; notices < 4; notices++) await session.button('Save').click()
    await session.button('Undo').click()
    await session.hasValue('values/gone', 'text')
  },

  async 'keeps the draft of a new key in its folder, and the focus after its first save'(session) {
    const { page } = session
    await session.open('#/keys/fresh/')
    await session.button('New key').click()
    await page.getByLabel('Name of the new key').fill('fresh/my conf.json')
    await session.type('{"a":')
    await session.open('#/keys/folder/?new')
    await until('the form is empty', async () => (await session.text()) === '')
    assert.equal(await page.getByLabel('Name of the new key').inputValue(), 'folder/')
    await page.goBack()
    await session.sees('This value has not been saved.')
    await session.button('Save').click()
    await session.sees('This is not valid JSON')
    await session.button('Cancel').click()
    await page.locator('.cm-content').fill('1')
    await page.keyboard.press('Control+s')
    await page.waitForURL(/key=fresh/)
    for (const key of ['2', 'Control+s']) await page.keyboard.press(key)
    await session.hasValue('fresh/my conf.json', '12')
    const downloading = page.waitForEvent('download')
    await session.button('Download the value').click()
    assert.equal((await downloading).suggestedFilename(), 'my conf.json')
  },
}
