// Tests that a member remembers a distrusted state after it has been replaced, and stops on a second one within a day.
import { expect, it } from 'vitest'
import { memoryFixture, transfer, Writer } from './support.ts'

it('the member stops if the replacement for a distrusted state is distrusted too', async () => {
  const other = (await (await memoryFixture()).open()).current
  await new Writer(other).entry([['key', Buffer.from('right')]])
  await other.drain()
  const fixture = await memoryFixture()
  const reopen = () => fixture.open({ mayRepair: true })
  const first = await reopen()
  await first.distrust({ kind: 'verdict', reason: 'the first' })
  await first.current.close()
  const second = await reopen()
  await second.install(await transfer(other, second))
  await second.finishInstall()
  await second.current.close()
  const third = await reopen()
  expect(third.isWaiting).toBe(false)
  await expect(third.distrust({ kind: 'verdict', reason: 'the second' })).rejects.toMatchObject({ code: 'DISTRUSTED' })
  await third.current.close()
  await other.close()
})
