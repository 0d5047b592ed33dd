// Bugs in peer encryption that leave it working but insecure.
import type { Bug, Patch } from '../bug.ts'

const transport = (file: string, find: string, replace: string): Patch => ({
  file: `src/transport/${file}`,
  find,
  replace,
})
const beyondSimulation = 'its network passes objects'

export const ENCRYPTION_BUGS: readonly Bug[] = [
  {
    id: 'K1',
    what: 'a server with a trusted certificate is accepted as a member, because TLS 1.3 is allowed',
    patches: [transport('encryption.ts', "maxVersion: 'TLSv1.2'", "maxVersion: 'TLSv1.3'")],
    suites: ['test/transport/encryption.slow.test.ts'],
    narrowedTo: 'a server without the key',
    beyondSimulation,
  },
  {
    id: 'K2',
    what: 'two members that can encrypt use plaintext',
    patches: [
      transport(
        'handshake.ts',
        'if (!this.#context.isEncrypted && hello.hasSecret && this.#context.secrets.length > 0)',
        'if (false)',
      ),
    ],
    suites: ['test/transport/handshake-machines.test.ts'],
    beyondSimulation,
  },
  {
    id: 'K3',
    what: 'a member with the new secret cannot connect to members that know only the old one',
    patches: [
      transport('dial.ts', "code === 'secret' && secrets.length > 1", "code === 'secret' && secrets.length > 2"),
    ],
    suites: ['test/transport/encryption.slow.test.ts'],
    narrowedTo: 'the secret changes while the nodes run',
    beyondSimulation,
  },
]
