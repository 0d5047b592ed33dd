// Bugs in authorization.
import type { Bug } from '../bug.ts'

const CONTEXT = 'src/node/request-context.ts'
const HTTP = 'test/server/http/permissions.test.ts'
const ETCD = 'test/server/etcd/permissions.test.ts'
const CHECKS = 'test/node/permission-checks.slow.test.ts'
const beyondSimulation = 'its clients have no restricted accounts'

export const PERMISSION_BUGS: readonly Bug[] = [
  {
    id: 'P1',
    what: 'a watch is authorized by its first key alone',
    patches: [
      {
        file: CONTEXT,
        find: 'const required = [reading(request.range)]\n    let handle',
        replace: 'const required = [reading(rangeOfKey(request.range.from))]\n    let handle',
      },
    ],
    suites: [HTTP, ETCD],
    beyondSimulation,
  },
  {
    id: 'P2',
    what: 'a grant on a prefix allows a range without an end',
    patches: [
      {
        file: 'src/api/permission-set.ts',
        find: 'inner.to !== undefined && inner.to <= outer.to',
        replace: 'inner.to === undefined || inner.to <= outer.to',
      },
    ],
    suites: [HTTP, ETCD],
    beyondSimulation,
  },
  {
    id: 'P3',
    what: 'the changed keys of a range are listed for any account',
    patches: [{ file: CONTEXT, find: '[reading(query.range)]', replace: '[]' }],
    suites: [CHECKS],
    beyondSimulation,
  },
  {
    id: 'P4',
    what: 'a read is executed before it is denied',
    patches: [
      {
        file: CONTEXT,
        find: 'done(rejection ?? outcome, timing))\n',
        replace: 'done(rejection ?? outcome, timing))\n    if (required) return start(respond)\n',
      },
    ],
    suites: [CHECKS],
    beyondSimulation,
  },
  {
    id: 'P5',
    what: 'the error of a read is returned after its permission was revoked',
    patches: [{ file: CONTEXT, find: 'else this.#admit(required, timeoutMs, then)', replace: 'else then(undefined)' }],
    suites: [CHECKS],
    beyondSimulation,
  },
  {
    id: 'P6',
    what: 'a renewal is denied by a stale state',
    patches: [{ file: CONTEXT, find: "barrier('linearizable', halfMs)", replace: "barrier('stale', halfMs)" }],
    suites: [CHECKS],
    beyondSimulation,
  },
  {
    id: 'P7',
    what: 'a claim renews a lock without the permission',
    patches: [{ file: CONTEXT, find: " || command.op === 'lease-claim'", replace: '' }],
    suites: [CHECKS],
    beyondSimulation,
  },
]
