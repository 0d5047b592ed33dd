// Steps that inspect the cluster while members fail.
import assert from 'node:assert/strict'
import { until } from '../../test/support/real-cluster.ts'
import type { Steps } from './visit.ts'

export const OUTAGES: Steps = {
  async 'saves once while the leader is killed'(visit) {
    await visit.client.put('values/edited', 'text')
    await visit.open('#/keys/values/?key=values/edited')
    await visit.type('new ')
    const leader = await visit.cluster.leader()
    leader.signal('SIGKILL')
    await visit.button('Save').click()
    await visit.hasValue('values/edited', 'new text')
    assert.equal((await visit.client.get('values/edited'))?.version, 2)
    await visit.open('#/cluster/')
    await visit.sees(`${leader.name} does not answer`)
    await visit.sees('If one more voter fails, nothing can be written until it is back.')
    leader.start()
    await visit.sees('All 3 members are up')
  },

  async 'shows changes, and pauses'(visit) {
    await visit.open('#/live/load/')
    await visit.page
      .getByRole('option', { name: /load\// })
      .first()
      .waitFor()
    await visit.button('Pause').click()
    const note = visit.page.locator('.note')
    const before = await note.textContent()
    await visit.page.waitForTimeout(500)
    assert.equal(await note.textContent(), before)
    await visit.button('Go on').click()
    await until('the list moves on', async () => (await note.textContent()) !== before)
  },

  async 'shows who holds a lock, and figures'(visit) {
    await visit.open('#/locks/')
    await visit.sees(/^worker/)
    await visit.open('#/figures/')
    await visit.page.locator('figure canvas').nth(3).waitFor()
  },

  async 'works without a quorum, and says so'(visit) {
    const others = visit.cluster.nodes.slice(1)
    for (const node of others) node.signal('SIGKILL')
    await visit.open('#/keys/values/?key=values/mixed')
    await visit.sees(/This is what n1 has/)
    await visit.sees(/^revision/)
    await Promise.all(others.map((node) => node.exit()))
    for (const node of others) node.start()
    await visit.page.getByText(/There is no quorum/).waitFor({ state: 'detached', timeout: 60_000 })
  },

  async 'says nothing good about a cluster that is gone'(visit) {
    await visit.open('#/cluster/')
    await visit.sees('leads the cluster')
    const { nodes } = visit.cluster
    for (const node of nodes) node.signal('SIGKILL')
    await visit.sees(/^No answer for \d+ s/)
    assert.equal(await visit.page.locator('.dot.good').count(), 0)
    assert.doesNotMatch(await visit.page.locator('body').innerText(), /leads the cluster|are up|the others go on/)
    await Promise.all(nodes.map((node) => node.exit()))
    for (const node of nodes) node.start()
    await visit.sees('All 3 members are up')
  },
}
