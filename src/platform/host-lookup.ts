// Resolves a host name in the same way as `net.connect`, and tells a deleted name from a DNS outage.
import dns, { type LookupAddress } from 'node:dns'
import { readFileSync } from 'node:fs'
import { IS_WINDOWS } from './os.ts'

const QUERY = { timeout: 2_000, tries: 1 } as const

/**
 * For an IP address, it calls back in the next tick and uses no thread.
 *
 * The system reports the result of its last source of names. With `hosts: files dns myhostname`, a DNS outage therefore
 * gives ENOTFOUND. If the name `isKnown` from an earlier lookup, that error is passed on only if DNS confirms it.
 */
export function lookUpHost(
  host: string,
  done: (error: Error | null, addresses: LookupAddress[]) => void,
  isKnown = false,
): void {
  dns.lookup(host, { all: true, hints: IS_WINDOWS ? 0 : dns.ADDRCONFIG }, (error, addresses) => {
    if (error?.code === 'ENOTFOUND' && isKnown) void confirm(host, error, (confirmed) => done(confirmed, addresses))
    else done(error, addresses)
  })
}

async function confirm(host: string, notFound: Error, done: (error: Error) => void): Promise<void> {
  const denials = await Promise.all(fullNamesOf(host).map(isDenied))
  done(denials.every(Boolean) ? notFound : Object.assign(notFound, { code: 'EAI_AGAIN' }))
}

/** Whether a DNS server says that the name has no address. */
const isDenied = (name: string): Promise<boolean> =>
  new dns.promises.Resolver(QUERY).resolve4(name).then(
    () => false,
    ({ code }: NodeJS.ErrnoException) => code === dns.NOTFOUND || code === dns.NODATA,
  )

/** Applies the search domains, which a direct query ignores. Many servers fail a query for a name without a dot. */
function fullNamesOf(host: string): string[] {
  const domains = host.endsWith('.') ? [] : searchDomains()
  return [
    ...domains.map((domain) => `${host}.${domain}`),
    ...(host.includes('.') || domains.length === 0 ? [host] : []),
  ]
}

function searchDomains(): string[] {
  try {
    const lines = [...readFileSync('/etc/resolv.conf', 'utf8').matchAll(/^(?:search|domain)[ \t]([^#;\n]*)/gm)]
    return lines.at(-1)?.[1]!.match(/\w\S*/g) ?? []
  } catch {
    // Windows has no such file.
    return []
  }
}
