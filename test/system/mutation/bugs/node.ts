// Bugs outside the core: the driver, the state machine, the transport, HTTP and the client.
import type { Bug, Patch } from '../bug.ts'

const src = (file: string, find: string, replace: string): Patch => ({ file: `src/${file}`, find, replace })

export const NODE_BUGS: readonly Bug[] = [
  {
    id: 'R5',
    what: 'a confirmed read is answered before the state has got that far',
    patches: [
      src(
        'node/reads/reads.ts',
        'const ready = this.#confirmed.filter(({ index }) => index <= applied)',
        'const ready = this.#confirmed.filter(({ index }) => index <= Infinity)',
      ),
    ],
    suites: ['test/node/reads.test.ts'],
  },
  {
    id: 'A4',
    what: 'apply looks at the clock of its machine',
    isStarred: true,
    patches: [
      src(
        'kv/state-machine.ts',
        'Math.max(before.clusterTimeMs, stampMs)',
        'Math.max(before.clusterTimeMs, stampMs, Date.now())',
      ),
    ],
    suites: ['test/kv/state-machine.test.ts'],
  },
  {
    id: 'A13',
    what: 'a key that was deleted and made again goes on counting its versions',
    patches: [
      src(
        'kv/execution/key-writer.ts',
        'isTombstone ? 0 : (current?.version ?? 0) + 1',
        'isTombstone ? 0 : (last?.version ?? 0) + (last?.isTombstone === true ? 2 : 1)',
      ),
    ],
    suites: ['test/kv/state-machine.test.ts'],
  },
  {
    id: 'A11',
    what: 'the digest does not see values change',
    isStarred: true,
    patches: [src('kv/digest.ts', 'hasher.number(1).bytes(record.value)', 'hasher.number(record.value.length)')],
    suites: ['test/kv/digest.test.ts'],
    beyondSimulation: 'it blinds a check, and breaks no replica',
  },
  {
    id: 'D11',
    what: 'members of another cluster are let in',
    isStarred: true,
    patches: [
      src(
        'transport/handshake.ts',
        '      if (clusterId !== this.#context.clusterId) return clusterRejection(this.#context, clusterId)\n',
        '',
      ),
      src(
        'transport/handshake.ts',
        '    if (hello.clusterId !== clusterId) return clusterRejection(this.#context, hello.clusterId)\n',
        '',
      ),
    ],
    suites: ['test/transport/handshake-machines.test.ts'],
    beyondSimulation: 'its members all belong to one cluster',
  },
  {
    id: 'H12',
    what: 'a refusal in a verdict stops a node although its proof is wrong',
    isStarred: true,
    patches: [
      src(
        'transport/handshake.ts',
        'if (!isEqualProof(mac, expected))',
        'if (rejection === undefined && !isEqualProof(mac, expected))',
      ),
    ],
    suites: ['test/transport/handshake-machines.test.ts', 'test/transport/handshake-responses.test.ts'],
    beyondSimulation: 'its refusals need no proof',
  },
  {
    id: 'D13',
    what: 'a member on an older copy of its directory is admitted once it has restarted often enough',
    patches: [
      src(
        'storage/start-registry.ts',
        'if (last !== undefined && !last.own.isAdmitted) return',
        'if (Math.random() < 0) return',
      ),
      src(
        'storage/start-registry.ts',
        'if (last?.own.setBack !== undefined) throw',
        'if (last?.own.number === -1) throw',
      ),
    ],
    suites: ['test/storage/start-registry.test.ts', 'test/node/start-guard.test.ts'],
    beyondSimulation: 'its disks are never set back',
  },
  {
    id: 'D8b',
    what: 'nobody looks whether the disk is nearly full',
    patches: [
      src('node/writes/space-guard.ts', "freeBytes >= this.#reserveBytes ? 'enough'", "freeBytes >= 0 ? 'enough'"),
    ],
    suites: ['test/node/disk-space.test.ts'],
  },
  {
    id: 'N1',
    what: 'a tick after a stall counts before the sockets are read',
    isStarred: true,
    patches: [src('node/driver/node-driver.ts', 'clock.soon(() => this.#tick())', 'this.#tick()')],
    suites: ['test/node/stall.test.ts'],
  },
  {
    id: 'N6',
    what: 'the applier does not look whether it was stopped while it waited for a read',
    patches: [
      src(
        'node/driver/applier.ts',
        '      if (this.#isStopped) return\n      execution.execute()',
        '      execution.execute()',
      ),
    ],
    suites: ['test/node/applier.test.ts'],
  },
  {
    id: 'H1',
    what: 'the client writes keys with dots into the path, where URL parsers fold them',
    isStarred: true,
    patches: [src('client/values/keys.ts', '[A-Za-z0-9_~-]+(?:\\.[A-Za-z0-9_~-]+)*`', '[A-Za-z0-9_~.-]+`')],
    suites: ['test/client/keys.test.ts'],
    beyondSimulation: 'its requests do not pass a URL parser',
  },
  {
    id: 'H2',
    what: 'bytes of a key that are no UTF-8 collapse into one character',
    patches: [
      src(
        'server/http/parsing/target.ts',
        'return keyFromBytes(bytes.subarray(0, length))',
        "return keyFromBytes(Buffer.from(bytes.toString('utf8', 0, length)))",
      ),
    ],
    suites: ['test/server/http/target.test.ts'],
    beyondSimulation: 'its requests do not pass a URL parser',
  },
  {
    id: 'H8a',
    what: 'the client reports a broken connection as not applied',
    isStarred: true,
    patches: [
      src(
        'client/network/call.ts',
        "  const code = error.kind === 'broken' ? 'CONNECTION_LOST' : 'UNEXPECTED_ANSWER'\n  return {\n    kind: error.kind,\n    code,\n    outcome: 'unknown'",
        "  const code = error.kind === 'broken' ? 'CONNECTION_LOST' : 'UNEXPECTED_ANSWER'\n  return {\n    kind: error.kind,\n    code,\n    outcome: 'not-applied'",
      ),
    ],
    suites: ['test/client/call.test.ts'],
  },
  {
    id: 'H8b',
    what: 'a node reports a proposed write that timed out as not applied',
    isStarred: true,
    patches: [src('node/writes/pending-write.ts', '  return write.isProposed\n', '  return false\n')],
    suites: ['test/node/writes.test.ts'],
  },
  {
    id: 'H9',
    what: 'the client repeats writes whose outcome is unknown',
    isStarred: true,
    patches: [
      src(
        'client/network/retry-policy.ts',
        "if (outcome === 'unknown' && (kind === 'write' || kind === 'admin')) return 'fail'",
        '',
      ),
      src(
        'client/network/retry-policy.ts',
        "broken: ['elsewhere', 'fail', 'fail']",
        "broken: ['elsewhere', 'elsewhere', 'elsewhere']",
      ),
    ],
    suites: ['test/client/retry-policy.test.ts'],
  },
  {
    id: 'H10',
    what: 'a forwarded batch whose answer was lost is sent again',
    patches: [
      src(
        'node/writes/writes.ts',
        '        submission.giveUpAtMs = this.#clock.now() + graceMs(submission)',
        '        return this.#requeue(submission)',
      ),
    ],
    suites: ['test/node/writes.test.ts'],
  },
  {
    id: 'H15',
    what: 'a forwarded batch is proposed in a later term, in which its sender has sent it again',
    patches: [
      src('node/writes/proposer.ts', 'if (term === undefined || term === this.#port.term) return true', 'return true'),
    ],
    suites: ['test/node/proposer.test.ts'],
  },
  {
    id: 'R10',
    what: 'an answered read of a follower keeps its place at the leader, which answers none in the end',
    patches: [
      src(
        'raft/reads.ts',
        "    for (const round of confirmed) for (const read of round.reads) if (read.kind === 'remote') this.#remoteCount--\n",
        '',
      ),
    ],
    suites: ['test/raft/reads.test.ts'],
    beyondSimulation: 'it takes minutes until 4,096 places are taken',
  },
  {
    id: 'H11',
    what: 'the bytes of answered forwards go on counting',
    patches: [src('transport/request-client.ts', '    this.#forwardBytes -= pending.frame.bytes\n', '')],
    suites: ['test/transport/requests.test.ts'],
    beyondSimulation: 'it has a network of its own',
  },
  {
    id: 'D8c',
    what: 'a leader with a low disk keeps leading, and refuses the writes that others have room for',
    isStarred: true,
    patches: [src('node/quorate-node.ts', '      if (this.#driver.isActive) this.#lowSpaceTransfer.check()\n', '')],
    suites: ['test/node/disk-space.test.ts'],
  },
]
