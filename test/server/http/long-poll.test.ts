// Compares long polls with a model, for every short history of a key, every `after` and every kind of tag.
import { expect, it } from 'vitest'
import { turn } from '../../../src/testing/virtual-clock.ts'
import { openApp } from './harness.ts'

/** P puts the key, D deletes it, and o puts another key. */
const historiesOf = (length: number): string[] =>
  length === 0 ? [''] : historiesOf(length - 1).flatMap((start) => ['P', 'D', 'o'].map((step) => start + step))
const HISTORIES = [...[0, 1, 2, 3].flatMap(historiesOf), 'PDPD', 'PPDo'].filter((steps) => !/(^|D)o*D/.test(steps))

/** The response to a poll that arrives at the revision `now`. `changes` includes those during its wait. */
function model(changes, now, { after, tag }) {
  const matches = ({ revision }) => tag === '*' || tag?.includes(`"${revision}"`)
  const responseOf = (change, at) => {
    if (!change.isPut) return { status: 404, at }
    return matches(change) ? { status: 304, at } : { status: 200, at, body: `v${change.revision}` }
  }
  const current = changes.findLast(({ revision }) => revision <= now)
  const hasOtherTag = current?.isPut && tag !== undefined && !matches(current)
  if (after === undefined ? hasOtherTag : current?.revision > after) return responseOf(current, now)
  const next = changes.find(({ revision }) => revision > Math.max(now, after ?? 0))
  return next === undefined ? { status: 204 } : responseOf(next, next.revision)
}

it.each(HISTORIES.flatMap((past) => ['o', 'P', 'D'].map((next) => [past, next])))(
  'after "%s", with %s during the wait',
  async (past, next) => {
    const { app, node } = await openApp({ isChecked: false })
    const changes = []
    async function apply(step) {
      const revision = node.revision + 1
      const url = step === 'o' ? '/v1/kv/other' : '/v1/kv/a'
      await app.server.inject(
        step === 'D' ? { method: 'DELETE', url } : { method: 'PUT', url, payload: `v${revision}` },
      )
      if (step !== 'o' && node.revision === revision) changes.push({ revision, isPut: step === 'P' })
    }
    for (const step of past) await apply(step)
    const now = node.revision
    const revisions = Array.from({ length: now + 2 }, (_, revision) => revision)
    const tags = [undefined, '*', '"x"', `"x", W/"${now}"`, ...revisions.slice(2).map((revision) => `"${revision}"`)]
    const polls = [undefined, ...revisions].flatMap((after) => tags.map((tag) => ({ after, tag })))
    let responded = 0
    const responses = polls.map(async ({ after, tag }) => {
      const { statusCode, headers, body } = await app.server.inject({
        url: `/v1/kv/a?wait=1h${after === undefined ? '' : `&after=${after}`}`,
        headers: tag === undefined ? {} : { 'if-none-match': tag },
      })
      responded++
      return { status: statusCode, at: Number(headers['quorate-revision']), body }
    })
    async function compare(isDue) {
      for (const [at, poll] of polls.entries()) {
        const expected = model(changes, now, poll)
        if (isDue(expected.status)) expect(await responses[at], JSON.stringify(poll)).toMatchObject(expected)
      }
    }
    const waiting = () => node.watches.filter(({ isCancelled }) => !isCancelled).length
    const haveArrived = () => responded + waiting() === polls.length
    while (!haveArrived()) await turn()
    await compare((status) => status !== 204)
    await apply(next)
    await compare((status) => status !== 204)
    await app.drain()
    await compare((status) => status === 204)
  },
)
