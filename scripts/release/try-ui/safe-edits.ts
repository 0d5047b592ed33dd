// Steps that check that an edit changes nothing but what the user changed: lifetimes, content types and line endings.
import assert from 'node:assert/strict'
import { until } from '../../../test/support/real-cluster.ts'
import type { Steps, UiSession } from './session.ts'

const HOUR_MS = 3_600_000

async function openKey(session: UiSession, key: string): Promise<void> {
  await session.open(`#/keys/?key=${key}`)
  await session.page.locator('.cm-content').waitFor()
}

async function deleteKey(session: UiSession, key: string): Promise<void> {
  await openKey(session, key)
  await session.button('Delete the key').click()
  await session.sees(`Deleted ${key}`)
}

const undo = (session: UiSession): Promise<void> => session.button('Undo').last().click()

const paste = (session: UiSession, text: string): Promise<unknown> =>
  session.page.evaluate(`{
    const clipboardData = new DataTransfer()
    clipboardData.setData('text/plain', ${JSON.stringify(text)})
    document.activeElement.dispatchEvent(new ClipboardEvent('paste', { clipboardData, bubbles: true, cancelable: true }))
  }`)

async function declinesInvalidJson(session: UiSession): Promise<void> {
  await session.button('Save').click()
  await session.sees('This is not valid JSON')
  await session.button('Cancel').click()
}

export const SAFE_EDITS: Steps = {
  async 'restores the remaining TTL or the lease of a deleted key'(session) {
    const { client } = session
    await client.put('safe/ttl', 'a', { ttlMs: HOUR_MS })
    await deleteKey(session, 'safe/ttl')
    await undo(session)
    await session.hasValue('safe/ttl', 'a')
    const { ttlMs = 0 } = (await client.get('safe/ttl'))!
    assert(ttlMs > HOUR_MS / 2 && ttlMs < HOUR_MS, `the TTL is ${ttlMs}`)

    const lease = await client.lease({ ttlMs: HOUR_MS })
    await client.put('safe/owned', 'a', { lease })
    await deleteKey(session, 'safe/owned')
    await undo(session)
    await session.hasValue('safe/owned', 'a')
    assert.equal((await client.get('safe/owned'))?.lease, lease.id)

    await deleteKey(session, 'safe/owned')
    await lease.revoke()
    await undo(session)
    await session.sees('Recreate safe/owned?')
    assert.equal(await session.value('safe/owned'), undefined)
    await session.page.getByRole('button', { name: /^Recreate for/ }).click()
    await session.hasValue('safe/owned', 'a')
    assert.notEqual((await client.get('safe/owned'))?.ttlMs, undefined)
  },

  async 'asks before a save or a revert recreates an expired key, and keeps its content type'(session) {
    const { client, page } = session
    await client.put('safe/login', 'a', { ttlMs: HOUR_MS, contentType: 'text/x-login' })
    await openKey(session, 'safe/login')
    await session.type('b')
    await client.put('safe/login', 'a', { ttlMs: 6_000, contentType: 'text/x-login' })
    await session.sees('This key expired')
    // The draft remembers the key while another one is open.
    await openKey(session, 'safe/ttl')
    await openKey(session, 'safe/login')
    await session.sees('This key expired while you were editing')
    await session.button('History').click()
    await page.getByRole('button', { name: /^Revert to r\d+$/ }).click()
    await page.getByRole('dialog').getByRole('button', { name: 'Revert' }).click()
    await session.sees('it will never expire')
    await session.button('Cancel').click()
    await session.button('History').click()
    await session.button('Recreate the key').click()
    await session.sees('it will never expire')
    assert.equal(await session.value('safe/login'), undefined)
    await session.button('Recreate without expiry').click()
    await session.hasValue('safe/login', 'ba')
    assert.equal((await client.get('safe/login'))?.contentType, 'text/x-login')
  },

  async 'gives inserted lines the line endings of the value'(session) {
    const { client, page } = session
    const cases = [
      ['lf', 'a\nb\n', '\n'],
      ['crlf', 'a\r\nb\r\n', '\r\n'],
      ['mixed', 'a\r\nb\n', '\n'],
    ] as const
    for (const [name, before, end] of cases) {
      await client.put(`safe/${name}`, before)
      await openKey(session, `safe/${name}`)
      await session.type('')
      await paste(session, '1\r\n2\n3\r')
      await page.keyboard.insertText('4\n')
      await page.keyboard.type('5\n')
      await page.keyboard.press('Control+s')
      await session.hasValue(`safe/${name}`, `${['1', '2', '3', '4', '5'].join(end)}${end}${before}`)
    }
    await client.put('safe/layout', '{\r\n  "a": ["}"]\r\n}')
    await openKey(session, 'safe/layout')
    for (const name of ['Compact', 'Format', 'Save']) await session.button(name).click()
    await session.hasValue('safe/layout', '{\r\n  "a": [\r\n    "}"\r\n  ]\r\n}')
  },

  async 'keeps line endings when a conflict is merged'(session) {
    await session.client.put('safe/merged', 'a\r\nb\r\nc\r\nd\r\ne\r\n')
    await openKey(session, 'safe/merged')
    await session.type('!')
    await session.client.put('safe/merged', 'a\r\nb\r\nc\r\nx\r\ny\r\n')
    await session.button('Save').click()
    await session.button('Use theirs').nth(1).click()
    await session.confirm('Overwrite')
    await session.hasValue('safe/merged', '!a\r\nb\r\nc\r\nx\r\ny\r\n')
  },

  async 'checks JSON at every size, in every view, in a draft and in an upload'(session) {
    const { client, page } = session
    const large = JSON.stringify({ text: 'x'.repeat(1_400_000) })
    await client.put('safe/large', large)
    await openKey(session, 'safe/large')
    await session.button('Edit all').click()
    await session.type('x')
    await declinesInvalidJson(session)
    await session.type('')
    await page.keyboard.press('Delete')
    await page.keyboard.type(' ')
    await session.button('Save').click()
    await session.hasValue('safe/large', ` ${large}`)

    await client.put('safe/small', '{"a":1}')
    await openKey(session, 'safe/small')
    await session.type('x')
    for (const view of ['Text', 'Hex']) {
      await session.button(view).click()
      await declinesInvalidJson(session)
    }
    await openKey(session, 'safe/lf')
    await openKey(session, 'safe/small')
    await declinesInvalidJson(session)
    for (const buffer of [Buffer.from('{'), Buffer.from(large.slice(0, -1)), Buffer.of(0xff)]) {
      await session.confirm('Discard')
      await page.locator('input[type=file]').setInputFiles({ name: 'value', mimeType: 'text/plain', buffer })
      await session.sees('This value has not been saved.')
      await declinesInvalidJson(session)
    }
    await session.confirm('Discard')
  },

  async 'keeps text that is typed during a save, and can save the first value again'(session) {
    const { client, page } = session
    await client.put('safe/typed', 'a')
    await openKey(session, 'safe/typed')
    await session.type('1')
    const held = await session.holdSave()
    await page.keyboard.type('2')
    await held.continue()
    await session.sees('version 2')
    assert.equal(await session.value('safe/typed'), '1a')
    await page.keyboard.press('Control+s')
    await session.sees('version 3')
    assert.equal(await session.value('safe/typed'), '12a')
    for (const key of ['Backspace', 'Backspace', 'Control+s']) await page.keyboard.press(key)
    await session.hasValue('safe/typed', 'a')
  },

  async 'names the only key of a lease, and focuses the editor after a jump'(session) {
    const { client, page } = session
    await client.put('safe/leased', 'a', { lease: await client.lease({ ttlMs: HOUR_MS }) })
    await session.open('#/locks/')
    await page.getByRole('link', { name: 'safe/leased' }).waitFor()
    assert.equal(await page.getByRole('link', { name: 'safe/ttl' }).count(), 0)
    // From another view, from another key, to the key that is already open, and from the form for a new key.
    for (const [nth, key] of ['safe/typed', 'safe/crlf', 'safe/crlf', 'safe/crlf'].entries()) {
      if (nth === 3) await session.button('New key').click()
      await page.keyboard.press('Control+k')
      await page.keyboard.type(key)
      await page.keyboard.press('Enter')
      await page.getByRole('heading', { name: key }).waitFor()
      await until('the editor has the focus', async () => (await session.focus()) === 'Value')
      await page.keyboard.press('Escape')
    }
  },
}
