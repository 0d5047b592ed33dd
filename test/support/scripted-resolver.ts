// A host resolver whose lookups finish when the test says so.
import { HostResolver, type Resolution, type ResolvedAddress } from '../../src/lib/host-resolver.ts'

export const addresses = (...all: string[]): ResolvedAddress[] => all.map((address) => ({ address, family: 4 }))

export function scriptedResolver(clock) {
  const lookups: { host: string; finish(result: ResolvedAddress[] | Error): void }[] = []
  const resolver = new HostResolver(clock, (host, done) =>
    lookups.push({ host, finish: (result) => (result instanceof Error ? done(result, []) : done(null, result)) }),
  )
  const results: Resolution[] = []
  return { resolver, lookups, results, resolve: (host) => resolver.resolve(host, (result) => results.push(result)) }
}
