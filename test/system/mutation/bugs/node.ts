// Bugs outside the core: the driver, the state machine, the transport, HTTP and the client.
import type { Bug, Patch } from '../bug.ts'

const src = (file: string, find: string, replace: string): Patch => ({ file: `src/${file}`, find, replace })

export const NODE_BUGS: readonly Bug[] = [
  {
    id: 'R5',
    what: 'a confirmed read is served before its index is applied',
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
    id: 'R11',
    what: 'a read-only transaction is served without a read index',
    patches: [src('node/reads/read-only-txns.ts', "consistency: 'linearizable'", "consistency: 'stale'")],
    suites: ['test/node/read-only-txns.slow.test.ts'],
    narrowedTo: 'partitioned',
  },
  {
    id: 'A4',
    what: 'apply reads the local clock',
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
    what: 'a recreated key continues its old version count',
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
    patches: [src('kv/digest.ts', 'hasher.number(1).bytes(record.value)', 'hasher.number(record.value.length)')],
    suites: ['test/kv/digest.test.ts'],
    beyondSimulation: 'it disables a check, but corrupts no replica',
  },
  {
    id: 'D11',
    what: 'members of another cluster are admitted',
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
    what: 'a rejection in a verdict stops a node although its MAC is invalid',
    patches: [
      src(
        'transport/handshake.ts',
        'if (!isEqualProof(mac, expected))',
        'if (rejection === undefined && !isEqualProof(mac, expected))',
      ),
    ],
    suites: ['test/transport/handshake-machines.test.ts', 'test/transport/handshake-responses.test.ts'],
    beyondSimulation: 'its rejections are not authenticated',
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
    beyondSimulation: 'its disks are never restored from an older copy',
  },
  {
    id: 'D8b',
    what: 'low disk space is not detected',
    patches: [
      src('node/writes/space-guard.ts', "freeBytes >= this.#reserveBytes ? 'enough'", "freeBytes >= 0 ? 'enough'"),
    ],
    suites: ['test/node/disk-space.slow.test.ts'],
  },
  {
    id: 'N1',
    what: 'a tick after a stall counts before the sockets are read',
    patches: [
      src('node/driver/ticker.ts', 'clock.soon(() => this.#advance(this.#planned))', 'this.#advance(this.#planned)'),
    ],
    suites: ['test/node/stall.test.ts'],
  },
  {
    id: 'N6',
    what: 'the applier does not check whether it was stopped during a read',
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
    patches: [src('client/entries/keys.ts', '[A-Za-z0-9_~-]+(?:\\.[A-Za-z0-9_~-]+)*`', '[A-Za-z0-9_~.-]+`')],
    suites: ['test/client/keys.test.ts'],
    beyondSimulation: 'its requests do not pass a URL parser',
  },
  {
    id: 'H2',
    what: 'key bytes that are not valid UTF-8 collapse into one character',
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
    patches: [
      src(
        'client/connection/attempt.ts',
        "  const code = error.kind === 'broken' ? 'CONNECTION_LOST' : 'UNEXPECTED_ANSWER'\n  return {\n    kind: error.kind,\n    code,\n    outcome: 'unknown'",
        "  const code = error.kind === 'broken' ? 'CONNECTION_LOST' : 'UNEXPECTED_ANSWER'\n  return {\n    kind: error.kind,\n    code,\n    outcome: 'not-applied'",
      ),
    ],
    suites: ['test/client/call.test.ts'],
  },
  {
    id: 'H8b',
    what: 'a node reports a proposed write that timed out as not applied',
    patches: [src('node/writes/pending-write.ts', '  if (isProposed(write)) {', '  if (false) {')],
    suites: ['test/node/writes.slow.test.ts'],
  },
  {
    id: 'H9',
    what: 'the client retries writes whose outcome is unknown',
    patches: [
      src(
        'client/connection/retry-policy.ts',
        "if (outcome === 'unknown' && (kind === 'write' || kind === 'admin')) return 'fail'",
        '',
      ),
      src(
        'client/connection/retry-policy.ts',
        "broken: ['elsewhere', 'fail', 'fail']",
        "broken: ['elsewhere', 'elsewhere', 'elsewhere']",
      ),
    ],
    suites: ['test/client/retry-policy.test.ts'],
  },
  {
    id: 'H10',
    what: 'a forwarded batch whose response was lost is sent again',
    patches: [
      src(
        'node/writes/writes.ts',
        '        submission.giveUpAtMs = this.#clock.now() + graceMs(submission)',
        '        return this.#requeue(submission)',
      ),
    ],
    suites: ['test/node/writes.slow.test.ts'],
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
    what: 'a completed follower read keeps its slot on the leader, which eventually serves no reads',
    patches: [
      src(
        'raft/leader-reads.ts',
        "    for (const round of confirmed) for (const read of round.reads) if (read.kind === 'remote') this.#remoteCount--\n",
        '',
      ),
    ],
    suites: ['test/raft/reads.test.ts'],
    beyondSimulation: 'filling 4,096 slots would take minutes',
  },
  {
    id: 'H11',
    what: 'completed forwards still count towards the byte limit',
    patches: [src('transport/request-client.ts', '    this.#forwardBytes -= pending.frame.bytes\n', '')],
    suites: ['test/transport/requests.slow.test.ts'],
    beyondSimulation: 'it uses a simulated network',
  },
  {
    id: 'D8c',
    what: 'a leader that is low on disk space keeps leading, and rejects writes that others could store',
    patches: [src('node/quorate-node.ts', '    void this.#cluster.leadership.check()\n', '')],
    suites: ['test/node/disk-space.slow.test.ts'],
  },
]
