// Steps that inspect the cluster while members fail.
import assert from 'node:assert/strict'
import { Client } from '../../../src/client/index.ts'
import { until } from '../../../test/support/real-cluster.ts'
import type { Steps } from './session.ts'

export const OUTAGES: Steps = {
  async 'saves once while the leader is killed'(session) {
    await session.client.put('values/edited', 'text')
    await session.open('#/keys/values/?key=values/edited')
    await session.type('new ')
    const leader = await session.cluster.leader()
    leader.signal('SIGKILL')
    await session.button('Save').click()
    await session.hasValue('values/edited', 'new text')
    assert.equal((await session.client.get('values/edited'))?.version, 2)
    await session.open('#/cluster/')
    await session.sees(`${leader.name} is unreachable`)
    await session.sees('If another voter fails, writes are unavailable until it recovers.')
    leader.start()
    await session.sees('All 3 members are up')
  },

  async 'saves once if the response is lost and the leader changes before the retry'(session) {
    const { cluster, page } = session
    await session.open('#/keys/values/?key=values/edited')
    await session.type('newer ')
    const held = await session.holdSave()
    await held.fetch()
    const leader = await cluster.leader()
    await leader.http('POST', '/v1/leader/transfer')
    await held.abort()
    await session.sees(/^version 3$/)
    assert.equal(await session.value('values/edited'), 'newer new text')
    assert.equal(await page.getByText('while you were editing').count(), 0)
  },

  async 'shows changes, and pauses'(session) {
    await session.open('#/live/load/')
    await session.page
      .getByRole('option', { name: /load\// })
      .first()
      .waitFor()
    await session.button('Pause').click()
    const note = session.page.locator('.note')
    const before = await note.textContent()
    await session.page.waitForTimeout(500)
    assert.equal(await note.textContent(), before)
    await session.button('Resume').click()
    await until('the list is updated', async () => (await note.textContent()) !== before)
  },

  async 'shows lock holders and metrics'(session) {
    await session.open('#/locks/')
    await session.sees(/^worker/)
    await session.open('#/figures/')
    await session.page.locator('figure canvas').nth(3).waitFor()
    await using client = new Client({ endpoints: session.cluster.node('n1').url, followAdvertised: false })
    const legend = session.page.locator('figcaption', { hasText: 'Calls to this node' })
    await until('the rates include the calls in batches', async () => {
      await Promise.all(Array.from({ length: 100 }, () => [client.get('rate'), client.delete('rate')]).flat())
      return /reads\s*[1-9][\d,]+\/s\s*writes\s*[1-9][\d,]+\/s/.test((await legend.textContent()) ?? '')
    })
  },

  async 'works without a quorum, and says so'(session) {
    const others = session.cluster.nodes.slice(1)
    for (const node of others) node.signal('SIGKILL')
    await session.open('#/keys/values/?key=values/mixed')
    await session.sees(/Showing the local data of n1/)
    await session.sees(/^revision/)
    await session.open('#/cluster/')
    await session.sees('Start or reconnect n2, n3.')
    assert.equal(await session.page.locator('.dot.good').count(), 0)
    await Promise.all(others.map((node) => node.exit()))
    for (const node of others) node.start()
    await session.page.getByText(/There is no quorum/).waitFor({ state: 'detached', timeout: 60_000 })
  },

  async 'does not show an unreachable cluster as healthy'(session) {
    await session.open('#/cluster/')
    await session.page.locator('.card.leader').waitFor()
    const { nodes } = session.cluster
    for (const node of nodes) node.signal('SIGKILL')
    await session.sees(/^No response for \d+s/)
    assert.equal(await session.page.locator('.dot.good').count(), 0)
    assert.doesNotMatch(await session.page.locator('body').innerText(), /Leader|are up|tolerates/)
    await Promise.all(nodes.map((node) => node.exit()))
    for (const node of nodes) node.start()
    await session.sees('All 3 members are up')
  },
}
