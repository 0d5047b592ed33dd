// Steps that find keys with the mouse, the keyboard and the search.
import assert from 'node:assert/strict'
import { HOSTILE } from './content.ts'
import type { Steps } from './session.ts'

export const FINDING: Steps = {
  async 'shows a key that contains HTML as text, and finds a key among many without freezing'(session) {
    await session.open('#/keys/')
    await session.page.getByRole('option', { name: HOSTILE }).click()
    await session.sees('version 1')
    await session.open('#/keys/many/')
    await session.sees(/^1,000\+ items/)
    // Measures the longest gap between two frames during a search.
    await session.page.evaluate(`{
      let last = performance.now()
      globalThis.longest = 0
      const frame = (now) => { longest = Math.max(longest, now - last); last = now; requestAnimationFrame(frame) }
      requestAnimationFrame(frame)
    }`)
    await session.page.getByPlaceholder('Find').fill('007777')
    // The result appears long before the search has scanned all keys.
    await session.page.getByRole('option', { name: '0007777' }).waitFor()
    const longest = Number(await session.page.evaluate('longest'))
    assert(longest < 1_000, `the page froze for ${Math.round(longest)} ms`)
  },

  async 'can be used with the keyboard'(session) {
    const { page } = session
    await session.open('#/figures/')
    await session.sees('Disk')
    await page.keyboard.press('?')
    await session.sees('Save the open value')
    await page.keyboard.press('Escape')
    await page.keyboard.press('1')
    await page.getByRole('option', { name: 'values/' }).waitFor()
    // Enter the last folder, open its last key, focus the editor, return to the list, and go up.
    for (const key of ['End', 'Enter']) await page.keyboard.press(key)
    await page.getByRole('option', { name: 'mixed' }).waitFor()
    for (const key of ['End', 'Enter']) await page.keyboard.press(key)
    await page.locator('.cm-content').waitFor()
    await page.keyboard.press('Enter')
    assert.equal(await session.focus(), 'Value')
    await page.keyboard.press('Escape')
    assert.equal(await session.focus(), 'keys')
    await page.keyboard.press('ArrowLeft')
    await page.locator('.row.active', { hasText: 'values/' }).waitFor()
    await page.keyboard.press('/')
    await page.keyboard.type('mixed')
    await page.getByRole('option', { name: 'values/mixed' }).waitFor()
    await page.keyboard.press('Enter')
    await page.keyboard.press('Enter')
    await session.sees('version 1')
  },

  async 'opens a key by its full name, typed or in a link'(session) {
    await session.open('#/keys/')
    await session.page.getByLabel('Prefix').fill('values/mixed')
    await session.page.keyboard.press('Enter')
    await session.page.getByRole('heading', { name: 'values/mixed' }).waitFor()
    await session.open('#/keys/values/json')
    await session.page.getByRole('heading', { name: 'values/json' }).waitFor()
  },

  async 'jumps to any key, lock or node, even from the editor'(session) {
    const { page } = session
    await session.open('#/keys/values/?key=values/json')
    await page.locator('.cm-content').click()
    const jump = async (text: string): Promise<void> => {
      await page.keyboard.press('Control+k')
      await page.keyboard.type(text)
      // Press Enter before any result has arrived.
      await page.keyboard.press('Enter')
    }
    await jump('MIXED val')
    await page.getByRole('heading', { name: 'values/mixed' }).waitFor()
    await jump('nightl')
    await page.locator('tr[aria-current]', { hasText: 'nightly' }).waitFor()
    await jump('n3')
    await page.locator('article[aria-current]', { hasText: 'n3' }).waitFor()
    await page.keyboard.press('Control+k')
    await session.sees('recently opened')
    await page.keyboard.press('Escape')
  },
}
