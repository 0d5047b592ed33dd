// Checks every view and dialog with axe's rules for WCAG AA, in both themes and at the widths of a desktop and a phone.
// It also checks that the page fits that width, which axe does not.
import assert from 'node:assert/strict'
import axe from 'axe-core'
import type { Browser, Page } from 'playwright-core'
import { Client } from '../../../src/client/index.ts'
import { RealCluster } from '../../../test/support/real-cluster.ts'
import { chooseFolderAction } from './folders.ts'
import { UiSession, type Steps } from './session.ts'

const TAGS = ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa', 'wcag22aa']
const LONG_KEY = 'tenants/a-customer-with-a-long-and-descriptive-name/production/gateway'

const view =
  (place: string, selector: string) =>
  async (session: UiSession): Promise<void> => {
    await session.open(place)
    await session.page.locator(selector).first().waitFor()
  }

const dialog =
  (open: (session: UiSession) => Promise<void>) =>
  async (session: UiSession): Promise<void> => {
    await open(session)
    await session.page.getByRole('dialog').waitFor()
  }

/** Each starts where the previous one has ended. */
const STATES: Steps = {
  'an empty store': (session) => session.sees('This store is empty.'),
  'Live without changes': view('#/live/', '[role=status]:text("Live")'),
  async Live({ client, page }) {
    for (const port of [80, 81]) await client.put('app/json', `{\n  "port": ${port},\n  "tls": true,\n  "host": "a"\n}`)
    await client.put('app/folder/login', 'ada', { ttlMs: 3_600_000 })
    await client.put('app/x', 'a short name')
    await client.put('app/gone', 'text')
    await client.delete('app/gone')
    await client.lock('nightly', { owner: 'worker' })
    await page.locator('.kind.delete').waitFor()
  },
  'a folder': view('#/keys/app/', '.side .row'),
  'a key': view('#/keys/app/?key=app/json', '.cm-content'),
  "a key's history": (session) =>
    session
      .button('History')
      .click()
      .then(() => session.sees(/^Revert to r/)),
  'a confirmation': dialog(({ page }) => page.getByRole('button', { name: /^Revert to r/ }).click()),
  async "a folder's history"(session) {
    await session.open('#/keys/app/?history')
    await session.page
      .getByRole('listbox', { name: 'folder history' })
      .getByRole('option', { name: '81' })
      .first()
      .click()
    await session.page.getByRole('checkbox', { name: 'Revert json' }).uncheck()
  },
  'renaming a folder': dialog((session) => chooseFolderAction(session, 'app/', 'Rename')),
  'deleting a folder': dialog((session) => chooseFolderAction(session, 'app/', 'Delete')),
  async 'a long name, and a search in a value that scrolls'(session) {
    const yaml = `# timeout\ntimeout: 30\nname: "timeout" # timeout\n${'# more\n'.repeat(200)}`
    await session.client.put(LONG_KEY, yaml, { contentType: 'application/yaml' })
    await session.open(`#/keys/tenants/?key=${LONG_KEY}`)
    await session.page.locator('.cm-content', { hasText: 'timeout' }).press('Control+f')
    await session.page.keyboard.type('timeout')
    await session.page.keyboard.press('Enter')
    await session.page.locator('.cm-searchMatch-selected').waitFor()
  },
  async 'a binary value that scrolls'(session) {
    await session.client.put('app/binary', Buffer.alloc(5_000, 255))
    await session.open('#/keys/app/?key=app/binary')
    await session.page.locator('.cm-content', { hasText: /ff/i }).waitFor()
  },
  Cluster: view('#/cluster/', 'article'),
  Locks: view('#/locks/', 'td'),
  Metrics: view('#/figures/', '.charts canvas'),
  shortcuts: dialog(({ page }) => page.keyboard.press('?')),
  jumping: dialog(({ page }) => page.keyboard.press('Control+k')),
  async 'an outage'(session) {
    await view('#/keys/app/', '.side .row')(session)
    await session.page.context().setOffline(true)
    await session.page.locator('.old').waitFor()
  },
  async 'the login'({ client, cluster, page }) {
    await page.context().setOffline(false)
    const { token } = await client.auth.init()
    await using admin = new Client({ endpoints: cluster.urls, token })
    await client.close()
    await admin.auth.change({ mode: 'enforce' })
    await page.getByLabel('Token').fill(token)
  },
  async 'an account'(session) {
    await session.page.keyboard.press('Enter')
    await session.sees('admin: log out')
  },
}

async function violationsOn(page: Page): Promise<string[]> {
  const found: string[] = []
  for (const width of [375, 1_280])
    for (const colorScheme of ['dark', 'light'] as const) {
      await page.setViewportSize({ width, height: 720 })
      await page.emulateMedia({ colorScheme })
      await page.locator(`html[data-theme=${colorScheme}]`).waitFor()
      const pageWidth = await page.evaluate<number>('document.documentElement.scrollWidth')
      if (pageWidth > width) found.push(`${colorScheme}, ${width} px: the page is ${pageWidth} px wide`)
      const options = JSON.stringify({ runOnly: TAGS, resultTypes: ['violations'] })
      const violations = await page.evaluate<axe.Result[]>(`axe.run(${options}).then((all) => all.violations)`)
      for (const { id, nodes } of violations)
        for (const { target, any } of nodes)
          found.push(`${colorScheme}, ${width} px: ${id} at ${target.join(' ')}. ${any[0]?.message ?? ''}`)
    }
  return found
}

export async function tryAccessibility(browser: Browser): Promise<void> {
  const cluster = await RealCluster.start()
  try {
    await using client = new Client({ endpoints: cluster.urls, timeoutMs: 60_000 })
    await using page = await browser.newPage()
    await page.goto(cluster.node('n1').url)
    await page.evaluate(axe.source)
    let count = 0
    for (const [name, reach] of Object.entries(STATES)) {
      await reach(new UiSession(page, cluster, client))
      const violations = await violationsOn(page)
      for (const violation of violations) console.error(`${name}, ${violation}`)
      count += violations.length
      if (await page.getByRole('dialog').isVisible()) await page.keyboard.press('Escape')
    }
    assert.equal(count, 0, 'axe has found violations')
    console.log("passes axe's rules for WCAG AA")
  } finally {
    await cluster.close()
  }
}
