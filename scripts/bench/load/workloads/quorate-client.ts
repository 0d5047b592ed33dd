// The workloads' operations with Quorate's TypeScript client and its default options.
import type * as Published from '../../../../src/client/index.ts'
import type { Connect, StoreClient } from './store-client.ts'

export async function quorateClients(module: string, endpoints: readonly string[]): Promise<Connect> {
  const { Client }: typeof Published = await import(module)
  return () => storeClient(new Client({ endpoints }))
}

const storeClient = (client: Published.Client): StoreClient => ({
  withLock: (name, body) => client.withLock(name, body),

  async increment(key) {
    const body = async (transaction: Published.Transaction): Promise<void> => {
      transaction.put(key, String(Number((await transaction.get(key))?.text() ?? 0) + 1))
    }
    for (;;) {
      try {
        return await client.transaction(body)
      } catch (error) {
        // The client gives up after 16 conflicts.
        if ((error as Published.ClientError).code !== 'CONFLICT') throw error
      }
    }
  },

  get: async (key) => (await client.get(key))?.text(),

  put: async (key, value) => void (await client.put(key, value)),

  watch: (key, onValue) =>
    new Promise((resolve) => {
      const follow = async (): Promise<void> => {
        let isEstablished = false
        for await (const event of client.watch({ key, initial: true })) {
          if (event.kind === 'put' && isEstablished) onValue(event.entry.text())
          if (event.kind !== 'sync') continue
          isEstablished = true
          resolve()
        }
      }
      // A failed watch crashes the generator, which fails the measurement.
      void follow()
    }),

  async load(prefix) {
    let count = 0
    for await (const entry of client.list(prefix)) if (entry.value.length > 0) count++
    return count
  },
})
