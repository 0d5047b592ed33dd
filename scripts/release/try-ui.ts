// Tests the web UI in a real browser, behind a reverse proxy that serves it under a path prefix. It exercises every
// view on a loaded cluster that loses its leader, then its quorum, and finally all nodes.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { chromium } from 'playwright-core'
import type { Browser } from 'playwright-core'
import { Client } from '../../src/client/index.ts'
import { openGateway } from '../../test/support/gateway.ts'
import { RealCluster } from '../../test/support/real-cluster.ts'
import { parseCommandLine } from '../command-line.ts'
import { fill, load } from './try-ui/content.ts'
import { EDITING } from './try-ui/editing.ts'
import { FINDING } from './try-ui/finding.ts'
import { OUTAGES } from './try-ui/outages.ts'
import { findBrowser, UiSession, watchFor } from './try-ui/visit.ts'
import type { Steps } from './try-ui/visit.ts'

const HELP = `npx tsx scripts/release/try-ui.ts [--keys 100000] [--pictures FOLDER]

Needs Chromium on PATH, such as Debian's package chromium, and a build. With --pictures it also writes each view in three sizes.
`
const { keys, pictures } = parseCommandLine(HELP, {
  options: {
    keys: { type: 'string', default: '100000' },
    pictures: { type: 'string' },
    help: { type: 'boolean', default: false },
  },
})

const FIRST_STEPS: Steps = {
  async 'welcomes people to an empty store, where they create the first key'(session) {
    await session.sees('This store is empty.')
    await session.button('Create the first key').click()
    await session.page.keyboard.type('greeting')
    await session.page.keyboard.press('Enter')
    await session.page.keyboard.type('hello')
    await session.page.keyboard.press('Control+s')
    await session.hasValue('greeting', 'hello')
  },
}

const SIZES = { telephone: [390, 844], tablet: [820, 1_180], desk: [1_440, 900] } as const
const SHOWN = ['keys/values/?key=values/json', 'live/', 'cluster/', 'locks/', 'figures/']

async function takePictures(browser: Browser, url: string, folder: string): Promise<void> {
  for (const [size, [width, height]] of Object.entries(SIZES))
    for (const colorScheme of ['light', 'dark'] as const) {
      const page = await browser.newPage({ viewport: { width, height }, colorScheme })
      for (const place of SHOWN) {
        await page.goto(`${url}#/${place}`)
        await page.waitForTimeout(place === 'figures/' ? 6_000 : 1_500)
        await page.screenshot({ path: join(folder, `${place.split('/')[0]}-${size}-${colorScheme}.png`) })
      }
      await page.close()
    }
}

async function take(steps: Steps, session: UiSession, faults: readonly string[]): Promise<void> {
  for (const [name, step] of Object.entries(steps)) {
    const startMs = performance.now()
    await step(session)
    assert.deepEqual(faults, [])
    console.log(`${name} (${Math.round(performance.now() - startMs)} ms)`)
  }
}

const executablePath = findBrowser()
const cluster = await RealCluster.start()
const client = new Client({ endpoints: cluster.urls, timeoutMs: 60_000 })
// These flags stop Chromium from checking for updates.
const args = ['--disable-background-networking', '--disable-component-update', '--disable-sync', '--no-first-run']
const browser = await chromium.launch({ executablePath, args })
await using gateway = await openGateway(cluster.node('n1').url)
const url = `${gateway.url}/store/`
try {
  // The node that serves the UI must stay up unless a step stops it deliberately.
  const leader = await cluster.leader()
  if (leader.name === 'n1') await leader.http('POST', '/v1/leader/transfer')
  const page = await browser.newPage()
  const faults = watchFor(page, url)
  await page.goto(url)
  const session = new UiSession(page, cluster, client)
  await take(FIRST_STEPS, session, faults)
  await fill(client, Number(keys))
  const end = load(client)
  try {
    await take({ ...FINDING, ...EDITING, ...OUTAGES }, session, faults)
    if (pictures !== undefined) await takePictures(browser, url, pictures)
  } finally {
    await end()
  }
} finally {
  await browser.close()
  await client.close().catch(() => {})
  await cluster.close()
}
console.log('passed')
