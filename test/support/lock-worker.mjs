// One of many processes that compete for a lock in test/system/cluster/locking.test.ts. It acquires the lock, writes
// with its fencing token until it is done or rejected, releases the lock, and repeats. It deliberately ignores the
// client's warning that the lock may be lost, so only the store can stop it. It is plain JavaScript on the built
// client, because it is started and killed often.
import { Client } from '../../dist/client/index.js'

const [, , endpoints, name, owner, ttlMs] = process.argv
const WRITES = 20
const client = new Client({ endpoints, timeoutMs: 10_000 })

/** Reports to the test as one JSON object per line. */
const say = (event, facts) => process.stdout.write(`${JSON.stringify({ event, ...facts })}\n`)

async function hold() {
  const lock = await client.lock(name, { ttlMs: Number(ttlMs), owner })
  say('held', { token: lock.token })
  for (let at = 0; at < WRITES; at++) {
    try {
      await client.put(`${name}/log`, `${lock.token} ${owner} ${at}`, { fence: lock })
    } catch (error) {
      if (error.code !== 'PRECONDITION_FAILED') throw error
      say('fenced', { token: lock.token, wrote: at })
      break
    }
    await new Promise((resolve) => setTimeout(resolve, 5))
  }
  await lock.release()
}

for (;;) {
  try {
    await hold()
  } catch (error) {
    // After a long pause, the session or the lock may have expired or the call may have timed out. Start over.
    say('failed', { code: error.code, message: error.message })
    if (error.code === undefined) process.exit(1)
  }
}
