// Checks that an advertised URL may receive the command's token. The rules are those of the client's discovery, which
// runs in the background and does not report why it skips an address.
import { identityRequest, type ServerIdentity } from '../../client/connection/discovery.ts'
import { UndiciTransport } from '../../client/connection/undici-transport.ts'
import { ClientError } from '../../client/index.ts'
import { openCore } from '../../client/open-core.ts'
import type { CommonOptions } from '../shared/data-options.ts'

/** Rejects with a ClientError unless one of `members`, which all advertise `url`, responds there. */
export async function verifyAdvertised(
  url: string,
  members: readonly ServerIdentity[],
  { endpoints, timeout: timeoutMs, ca, cert, key }: CommonOptions,
  signal: AbortSignal,
): Promise<void> {
  if (usesHttps(endpoints) && !usesHttps([url])) throw unusable(`${url} does not use HTTPS, but --endpoints does`)
  // `Client.version` does not return the node's identity, so this uses a core without a client.
  const transport = new UndiciTransport({ ca, cert, key })
  const core = openCore({ endpoints: [url], timeoutMs, sessions: false, followAdvertised: false }, { transport }, {})
  try {
    const { name, clusterId } = await core.run(identityRequest(), { signal }, url)
    if (name === undefined) throw unusable(`the server at ${url} does not identify itself as a Quorate node`)
    const ofCluster = members.filter((member) => member.clusterId === clusterId)
    if (ofCluster.length === 0) throw unusable(`${url} leads to a node of another cluster`)
    if (!ofCluster.some((member) => member.name === name)) throw unusable(`${url} leads to the node ${name}`)
  } finally {
    await core.close()
  }
}

const usesHttps = (urls: readonly string[]): boolean => urls.every((url) => url.startsWith('https:'))

const unusable = (message: string): ClientError =>
  new ClientError('UNAVAILABLE', message, { outcome: 'not-applied', retryable: false })
