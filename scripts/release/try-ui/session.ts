// A Chromium session with the web UI: helpers for the steps, and checks for errors that must never occur.
import { accessSync, constants } from 'node:fs'
import { delimiter, join } from 'node:path'
import { env } from 'node:process'
import { chromium, type Browser, type Page, type Route } from 'playwright-core'
import type { Client } from '../../../src/client/index.ts'
import { until, type RealCluster } from '../../../test/support/real-cluster.ts'

function findBrowser(): string {
  for (const name of ['chromium', 'chromium-browser', 'google-chrome'])
    for (const folder of (env['PATH'] ?? '').split(delimiter)) {
      const path = join(folder, name)
      try {
        accessSync(path, constants.X_OK)
        return path
      } catch {
        // The browser is not in this directory; try the next one.
      }
    }
  throw new Error('Chromium was not found on PATH; on Debian, run apt-get install chromium')
}

export function launchBrowser(): Promise<Browser> {
  // These flags stop Chromium from checking for updates.
  const args = ['--disable-background-networking', '--disable-component-update', '--disable-sync', '--no-first-run']
  return chromium.launch({ executablePath: findBrowser(), args })
}

/**
 * Collects everything that must never happen on the page at `address`, such as script errors and requests to other
 * hosts.
 */
export function watchFor(page: Page, address: string, faults: string[] = []): string[] {
  page.on('pageerror', (error) => faults.push(`an error: ${error.stack ?? error.message}`))
  page.on('dialog', (dialog) => {
    // Any other dialog would be caused by the key that contains HTML.
    if (dialog.type() !== 'beforeunload') faults.push(`a dialog: ${dialog.message()}`)
    void dialog.accept()
  })
  page.on('request', (request) => {
    if (!/^(?:blob|data):/.test(request.url()) && !request.url().startsWith(address))
      faults.push(`a request to ${request.url()}`)
  })
  page.on('console', (message) => {
    if (/Content.Security.Policy|TrustedHTML/i.test(message.text())) faults.push(message.text())
  })
  return faults
}

export class UiSession {
  readonly page: Page
  readonly cluster: RealCluster
  readonly client: Client

  constructor(page: Page, cluster: RealCluster, client: Client) {
    this.page = page
    this.cluster = cluster
    this.client = client
  }

  /** Navigates to a URL fragment. */
  async open(place: string): Promise<void> {
    await this.page.evaluate(`location.hash = ${JSON.stringify(place)}`)
    const key = /[?&]key=([^&]*)/.exec(place)?.[1]
    // Wait for the heading, because the editor shows the previous key until the heading changes.
    if (key !== undefined) await this.page.getByRole('heading', { name: key, exact: true }).waitFor()
  }

  async sees(text: string | RegExp): Promise<void> {
    await this.page.getByText(text).first().waitFor({ timeout: 60_000 })
  }

  /** Returns the label of the focused element. */
  async focus(): Promise<string | null> {
    return this.page.locator(':focus').getAttribute('aria-label')
  }

  button(name: string) {
    return this.page.getByRole('button', { name, exact: true })
  }

  /** Types at the start of the open value. */
  async type(text: string): Promise<void> {
    await this.page.locator('.cm-content').click()
    await this.page.keyboard.press('Control+Home')
    await this.page.keyboard.type(text)
  }

  /** Clicks a button, and then the one in its dialog. */
  async confirm(action: string): Promise<void> {
    await this.page.getByRole('button', { name: action }).click()
    await this.page.getByRole('dialog').getByRole('button', { name: action }).click()
  }

  /** Returns the text in the editor. */
  text(): Promise<string | null> {
    return this.page.locator('.value-box .cm-content').textContent()
  }

  /** Saves the open key, and returns its request before the node has received it. */
  async holdSave(): Promise<Route> {
    let held: Route | undefined
    await this.page.route(/lease=keep/, (route) => void (held = route), { times: 1 })
    await this.page.keyboard.press('Control+s')
    return until('the write is sent', async () => held)
  }

  async value(key: string): Promise<string | undefined> {
    return (await this.client.get(key))?.text()
  }

  async hasValue(key: string, expected: string): Promise<void> {
    await until(
      () => `${key} has the value ${JSON.stringify(expected)}`,
      async () => (await this.value(key)) === expected,
    )
  }
}

type Step = (session: UiSession) => Promise<void>
export type Steps = Readonly<Record<string, Step>>
