// Arguments, options and help of `lease`, `lock` and `elect`. The implementations are loaded on demand.
import { Option } from 'commander'
import type { Command } from 'commander'
import type { DataIo } from '../shared/data-io.ts'
import { milliseconds, noteOption, withCommonOptions } from '../shared/data-options.ts'
import type {
  CommonOptions,
  ElectCommandOptions,
  LeaseGrantOptions,
  LockCommandOptions,
  NoteCommandOptions,
} from '../shared/data-options.ts'

const LEASE_HELP = `
Keys that are put with a lease are deleted when it ends.

Examples:
  lease=$(quorate lease grant 30s)
  quorate put services/web/1 10.0.0.7:80 --lease $lease
  quorate lease keep-alive $lease                  before the 30s are over
  quorate lease revoke $lease                      deletes its keys at once

Exit codes: 0 done, 3 there is no such lease, 5 no node could accept it, 6 the outcome is unknown.`

const LOCK_HELP = `
Waits for the lock, runs COMMAND while the lock is held, and exits with its exit code. COMMAND has the token in
QUORATE_LOCK_TOKEN and a value for --fence in QUORATE_FENCE. When the lock is lost, COMMAND and all its processes get
SIGTERM, and SIGKILL after a twentieth of --ttl, before anybody else can hold the lock. SIGTERM, SIGHUP or SIGQUIT to
quorate end COMMAND within 8 seconds, too, and release the lock. Without COMMAND the lock is held until Ctrl-C.

Examples:
  quorate lock backup -- ./backup.sh
  quorate lock deploy --wait 0s -- make deploy     only if the lock is free

Exit codes: that of COMMAND; otherwise 1 the lock is taken or was lost, 5 no node could answer, 128 plus the number of
a signal.`

const ELECT_HELP = `
Waits to be elected, then leads while COMMAND runs, or until Ctrl-C. COMMAND has the token in QUORATE_LEADER_TOKEN
and a value for --fence in QUORATE_FENCE. When leadership is lost, it is ended as by quorate lock. --observe prints the
current leader, and each new one.

Examples:
  quorate elect scheduler --value "$(hostname)" -- ./scheduler
  quorate elect scheduler --observe

Exit codes: that of COMMAND; otherwise 1 another leads or leadership was lost, 5 no node could answer, 128 plus the
number of a signal.`

const withLockOptions = (command: Command): Command =>
  withCommonOptions(
    command
      .addOption(
        new Option('--ttl <TIME>', 'it is lost after this time without contact to the cluster')
          .default(15_000, '15s')
          .argParser(milliseconds),
      )
      .addOption(
        new Option('--wait <TIME>', 'how long to wait for it (default and maximum: one day)').argParser(milliseconds),
      )
      .option('--owner <NAME>', 'shown to other clients'),
    'for the first answer with all attempts, such as 10s; the wait for the lock is not included',
  )

export function registerLease(program: Command, io: DataIo): void {
  const lease = program
    .command('lease')
    .summary('grant, keep, list and revoke leases')
    .description('Leases delete their keys when they end.')
    .addHelpText('after', LEASE_HELP)
  withCommonOptions(
    lease.command('grant').summary('print the id of a new lease').argument('<TTL>', 'such as 30s', milliseconds),
  )
    .option('--keep', 'keep it alive until Ctrl-C, then revoke it')
    .action(async (ttlMs: number, options: LeaseGrantOptions) =>
      (await import('./lease.ts')).leaseGrant(io, ttlMs, options),
    )
  withCommonOptions(
    lease.command('keep-alive').summary('restart the time of a lease').argument('<ID>', 'the lease'),
  ).action(async (id: string, options: CommonOptions) => (await import('./lease.ts')).leaseKeepAlive(io, id, options))
  withCommonOptions(
    lease
      .command('revoke')
      .summary('end a lease, and delete its keys')
      .argument('<ID>', 'the lease')
      .addOption(noteOption()),
  ).action(async (id: string, options: CommonOptions & NoteCommandOptions) =>
    (await import('./lease.ts')).leaseRevoke(io, id, options),
  )
  withCommonOptions(lease.command('list').summary('all leases')).action(async (options: CommonOptions) =>
    (await import('./lease.ts')).leaseList(io, options),
  )
  withCommonOptions(lease.command('show').summary('one lease and its keys').argument('<ID>', 'the lease')).action(
    async (id: string, options: CommonOptions) => (await import('./lease.ts')).leaseShow(io, id, options),
  )
}

export function registerLock(program: Command, io: DataIo): void {
  const command = program
    .command('lock')
    .summary('run a command under a lock')
    .description('Holds a lock while a command runs.')
    .argument('<NAME>', 'the lock')
    .argument('[COMMAND...]', 'after --: the command to run')
  withLockOptions(command)
    .addHelpText('after', LOCK_HELP)
    .action(async (name: string, words: string[], options: LockCommandOptions) => {
      const { lock } = await import('../locks/lock.ts')
      await lock(io, name, words, options)
    })
}

export function registerElect(program: Command, io: DataIo): void {
  const command = program
    .command('elect')
    .summary('lead, or see who leads')
    .description('Takes part in an election, or observes it.')
    .argument('<NAME>', 'the election')
    .argument('[COMMAND...]', 'after --: the command to run as the leader')
    .option('--value <TEXT>', 'shown to observers, such as an address')
    .option('--observe', 'print the leaders, without taking part')
  withLockOptions(command)
    .addHelpText('after', ELECT_HELP)
    .action(async (name: string, words: string[], options: ElectCommandOptions) => {
      const { elect } = await import('../locks/lock.ts')
      await elect(io, name, words, options)
    })
}
