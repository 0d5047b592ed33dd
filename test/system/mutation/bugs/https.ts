// Bugs in HTTPS for clients.
import type { Bug } from '../bug.ts'

const beyondSimulation = 'its clients have no sockets'

export const HTTPS_BUGS: readonly Bug[] = [
  {
    id: 'K11',
    what: 'a client without a certificate can read and write on the fast path',
    patches: [
      {
        file: 'src/server/http/connections/tls-acceptor.ts',
        find: 'return !needsClientCertificate || this.#certified.has(socket)',
        replace: 'return true',
      },
    ],
    suites: ['test/server/http/tls.test.ts'],
    beyondSimulation,
  },
  {
    id: 'K12',
    what: 'a client that abandons its handshake keeps its connection for ten seconds',
    patches: [
      {
        file: 'src/server/http/connections/tls-acceptor.ts',
        find: 'socket.allowHalfOpen = false',
        replace: 'socket.allowHalfOpen = true',
      },
    ],
    suites: ['test/server/http/tls.test.ts'],
    beyondSimulation,
  },
  {
    id: 'K13',
    what: 'a certificate is used without the end of its chain, because the file is being written',
    patches: [
      {
        file: 'src/server/tls/certificates.ts',
        find: 'material.faults.length > 0',
        replace: 'false',
      },
    ],
    suites: ['test/server/tls/certificates.test.ts'],
    beyondSimulation,
  },
  {
    id: 'K14',
    what: 'a client that was given https addresses sends its data to a member that advertises http',
    patches: [
      {
        file: 'src/client/connection/discovery.ts',
        find: "(this.#mustEncrypt && !address.startsWith('https:'))",
        replace: 'false',
      },
    ],
    suites: ['test/client/discovery.test.ts'],
    beyondSimulation,
  },
]
