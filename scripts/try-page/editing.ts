// Steps that edit values and restore earlier ones.
import assert from 'node:assert/strict'
import { until } from '../../test/support/real-cluster.ts'
import { MIXED, ODD_JSON } from './content.ts'
import type { Steps } from './visit.ts'

export const EDITING: Steps = {
  async 'changes no byte that nobody typed'(visit) {
    await visit.open('#/keys/values/?key=values/mixed')
    await visit.type('!')
    await visit.page.keyboard.press('Control+s')
    await visit.hasValue('values/mixed', `!${MIXED}`)
  },

  async 'opens JSON formatted, and saves it as it is left, with its numbers and its lease'(visit) {
    await visit.open('#/keys/values/?key=values/json')
    await visit.page.locator('.cm-line', { hasText: /^ {2}"n": 12345678901234567890\.10,$/ }).waitFor()
    // Nothing has been edited yet.
    await visit.page.locator('button[aria-disabled=true]', { hasText: 'Save' }).waitFor()
    await visit.type(' ')
    await visit.button('Save').click()
    await visit.hasValue('values/json', ' {\n  "n": 12345678901234567890.10,\n  "n": -0\n}')
    assert((await visit.client.get('values/json'))?.lease !== undefined, 'the lease is gone')
    await visit.sees(/^ends in/)
  },

  async 'compares and restores earlier values, with a note'(visit) {
    await visit.button('History').click()
    await visit.page.getByLabel('Note').fill('as it was')
    await visit.button('Restore this value').click()
    await visit.hasValue('values/json', ODD_JSON)
    await visit.sees(/^changed .* by web page$/)
    await visit.button('History').click()
    await visit.page.getByRole('option', { name: 'as it was' }).waitFor()
  },

  async 'shows who changed a folder, and puts it back except for one key'(visit) {
    const { client, page } = visit
    await Promise.all(['color', 'count', 'size'].map((name) => client.put(`folder/${name}`, 'good')))
    for (const name of ['color', 'count', 'size']) await client.put(`folder/${name}`, 'bad')
    await client.put('folder/new', 'bad')
    await visit.open('#/keys/folder/')
    await visit.button('Who changed what here').click()
    const changes = page.getByRole('listbox', { name: 'changes of the folder' })
    await changes.getByRole('option', { name: 'color bad' }).click()
    await page.getByRole('checkbox', { name: 'Restore count' }).uncheck()
    await visit.button('Restore 2 keys, delete 1 key').click()
    await visit.hasValue('folder/color', 'good')
    assert.deepEqual(
      [await visit.value('folder/size'), await visit.value('folder/count'), await visit.value('folder/new')],
      ['good', 'bad', undefined],
    )
    // The latest change is now the restore itself.
    await changes.getByRole('option', { name: '3 keys: ' }).waitFor()
  },

  async 'shows a large value in part'(visit) {
    await visit.open('#/keys/values/?key=values/large')
    await visit.sees('The first 64 KiB of 1 MiB.')
    await visit.button('Edit all').click()
    await visit.type('!')
    await visit.page.keyboard.press('Backspace')
    const downloading = visit.page.waitForEvent('download')
    await visit.button('Download the value').click()
    assert.equal((await downloading).suggestedFilename(), 'large')
  },

  async 'shows both versions of a conflict'(visit) {
    await visit.client.put('values/shared', 'one\ntwo\n')
    await visit.open('#/keys/values/?key=values/shared')
    await visit.type('mine ')
    await visit.client.put('values/shared', 'one\ntheirs\n')
    await visit.button('Save').click()
    await visit.sees(/while you were editing. Green is yours/)
    await visit.sees('theirs')
    assert.equal(await visit.value('values/shared'), 'one\ntheirs\n')
    await visit.button('Save').click()
    await visit.hasValue('values/shared', 'mine one\ntwo\n')
  },

  async 'brings a deleted key back'(visit) {
    await visit.client.put('values/gone', 'text')
    await visit.open('#/keys/values/?key=values/gone')
    await visit.button('Delete the key').click()
    await until('the key is gone', async () => (await visit.value('values/gone')) === undefined)
    await visit.button('Undo').click()
    await visit.hasValue('values/gone', 'text')
  },
}
