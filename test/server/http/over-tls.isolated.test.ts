// Runs the connection and fast-path tests again over HTTPS.
import { connect } from 'node:tls'
import { CertificateAuthority } from '../../../src/server/tls/issue.ts'
import { dialling } from '../../support/raw-http.ts'
import { common } from './harness.ts'

const authority = await CertificateAuthority.create('Quorate test')
const credentials = await authority.issue({ name: 'n1', hosts: ['localhost', '127.0.0.1', '::1'] })
common.options = { tls: { mode: 'accept', needsClientCertificate: false, credentials } }
dialling.open = (port, host) => ({
  socket: connect({ port, host, ca: authority.cert }),
  event: 'secureConnect',
})

await import('./connections.test.ts')
await import('./fast-path.test.ts')
await import('./pipelining.test.ts')
