// During a rewrite, each batch goes to two engines. A failure of the new one matters once it has become current.
import { expect, it } from 'vitest'
import { Database } from '../../../src/storage/state-db/disk/database.ts'

const engine = (write = async () => {}) => ({ batch: () => ({ write }) })

function withFailingMirror() {
  const database = new Database(engine())
  database.beginMirror(engine(() => Promise.reject(new Error('the disk is full'))))
  return database
}

it('before the switch, it fails that rewrite, but neither the write nor the next rewrite', async () => {
  const database = withFailingMirror()
  await database.batch().write()
  expect(() => database.checkMirror()).toThrow('the disk is full')
  const late = database.batch()
  database.abandonMirror()
  database.beginMirror(engine())
  await late.write()
  expect(() => database.checkMirror()).not.toThrow()
})

it('after the switch, it fails a batch that was created before', async () => {
  const database = withFailingMirror()
  const batch = database.batch()
  database.switchToMirror()
  await expect(batch.write()).rejects.toThrow('the disk is full')
})
