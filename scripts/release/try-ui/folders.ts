// Steps that rename, copy and delete folders and keys.
import assert from 'node:assert/strict'
import { until } from '../../../test/support/real-cluster.ts'
import { HOSTILE } from './content.ts'
import type { Steps, UiSession } from './session.ts'

/** Names are written with one character per byte. */
const bytes = (name: string): Buffer => Buffer.from(name, 'latin1')
const NAMES = [HOSTILE, ` "a" 'b' `, 'bin\xff', 'sub/key'].sort()

async function namesIn({ client }: UiSession, prefix: string): Promise<string[]> {
  const names: string[] = []
  for await (const { key } of client.list({ prefix: bytes(prefix) }))
    names.push(Buffer.from(key).toString('latin1').slice(prefix.length))
  return names
}

export async function chooseFolderAction(session: UiSession, folder: string, action: string): Promise<void> {
  await session.open(`#/keys/${folder}`)
  await session.page.getByLabel('Folder actions').click()
  await session.button(`${action} folder …`).click()
}

async function submitName({ page }: UiSession, name: string): Promise<void> {
  await page
    .getByRole('dialog')
    .getByText(/will be/)
    .waitFor()
  await page.getByLabel('New name').fill(name)
  await page.keyboard.press('Enter')
}

export const FOLDERS: Steps = {
  async 'renames a folder in one revision with the keyboard, and leaves keys with a TTL'(session) {
    const { client, page } = session
    for (const name of NAMES) await client.put(bytes(`old\xfe/${name}`), bytes(name), { contentType: 'text/x-name' })
    await client.put(bytes('old\xfe/permit'), '', { ttlMs: 3_600_000 })
    await session.open('#/keys/old%FE/')
    await session.button('New key').focus()
    for (const key of ['Tab', 'Enter', 'ArrowDown', 'Enter']) await page.keyboard.press(key)
    await session.sees('4 keys will be renamed')
    await session.sees('Skips 1 key with a lease or a TTL')
    await session.sees('The history stays with the old names')
    for (const key of ['End', 'Backspace', '2', 'Enter']) await page.keyboard.press(key)
    await session.sees(/^Renamed 4 keys/)
    assert.deepEqual(await namesIn(session, 'old\xfe/'), ['permit'])
    const moved = await Promise.all(NAMES.map((name) => client.get(bytes(`old\xfe2/${name}`))))
    assert.deepEqual(
      moved.map((entry) => [Buffer.from(entry!.value), entry!.contentType, entry!.revision]),
      NAMES.map((name) => [bytes(name), 'text/x-name', moved[0]!.revision]),
    )
    const notes = []
    for await (const { note } of client.history(moved[0]!.key)) notes.push(note)
    assert.deepEqual(notes, [String.raw`Renamed from old\xfe/`])
  },

  async 'rejects overlapping and taken names, and keys that changed after they were shown'(session) {
    const { client } = session
    for (const key of ['from/in/a', 'from/in/b', 'to/b']) await client.put(key, key)
    await chooseFolderAction(session, 'from/in/', 'Copy')
    for (const [name, error] of [
      ['from/in/deeper', 'from/in/ and from/in/deeper/ overlap'],
      ['from', 'from/in/ and from/ overlap'],
      ['to', 'to/b already exists'],
    ] as const) {
      await submitName(session, name)
      await session.sees(error)
    }
    await client.put('from/in/a', 'newer')
    await submitName(session, 'copy')
    await session.sees('Nothing was written')
    assert.deepEqual([await namesIn(session, 'to/'), await namesIn(session, 'copy/')], [['b'], []])
    await submitName(session, 'copy')
    await session.hasValue('copy/a', 'newer')
    assert.deepEqual(await namesIn(session, 'from/in/'), ['a', 'b'])
  },

  async 'warns about parents at the old name and at the new one'(session) {
    const { client, page } = session
    for (const key of ['nest/mail', 'nest/mail/retries', 'single']) await client.put(key, '{}')
    for (const folder of ['nest/', 'nest/mail/']) {
      await chooseFolderAction(session, folder, 'Rename')
      await session.sees('nest/mail is the parent of nest/mail/retries')
      await page.keyboard.press('Escape')
    }
    await session.open('#/keys/?key=single')
    await page.getByLabel('Key actions').click()
    await session.button('Rename key …').click()
    await submitName(session, 'nest/mail/host')
    await session.sees('nest/mail is the parent of nest/mail/host')
    assert.equal(await session.value('single'), '{}')
    await session.button('Rename 1 key anyway').click()
    await page.getByRole('heading', { name: 'nest/mail/host' }).waitFor()
    assert.equal(await session.value('single'), undefined)
  },

  async 'handles the largest folders that fit, and undoes a deletion unless the folder has changed'(session) {
    const { client } = session
    const put = (count: number) =>
      Promise.all(Array.from({ length: count }, (_, nth) => client.put(`full/${nth}`, 'x')))
    await put(64)
    await chooseFolderAction(session, 'full/', 'Rename')
    await submitName(session, 'moved')
    await session.sees('Renamed 64 keys')
    await put(128)
    for (const isChanged of [false, true]) {
      await chooseFolderAction(session, 'full/', 'Delete')
      await session.button('Delete 128 keys').click()
      await until('the folder is empty', async () => (await client.count('full/')) === 0)
      if (isChanged) await client.put('full/later', 'x')
      await session.page.locator('.notice', { hasText: 'Deleted 128 keys' }).getByText('Undo').click()
      await session.sees(isChanged ? 'The folder has changed since the deletion' : 'Restored 128 keys')
      assert.equal(await client.count('full/'), isChanged ? 1 : 128)
    }
  },

  async 'changes nothing in a folder that is too large, and links to the procedure'(session) {
    const { client, page } = session
    await client.put('moved/one-more', 'x')
    for (const name of ['a', 'b']) await client.put(`heavy/${name}`, 'x'.repeat(1_200_000))
    for (const [folder, action] of [
      ['moved/', 'Rename'],
      ['heavy/', 'Copy'],
      ['many/', 'Delete'],
    ] as const) {
      await chooseFolderAction(session, folder, action)
      await session.sees('the web UI changes nothing')
      await page.getByRole('dialog').getByRole('button', { name: action, disabled: true }).waitFor()
      const address = await page.getByRole('link', { name: 'moving-data.md' }).getAttribute('href')
      assert.match(await (await fetch(address!)).text(), /quorate export/)
      await page.keyboard.press('Escape')
    }
  },
}
