// Arguments, options and help of `status`, `cluster`, `transfer-leader`, `upgrade` and `compact`. The implementations
// are loaded on demand.
import type { Command } from 'commander'
import type { DataIo } from '../shared/data-io.ts'
import { wholeNumber, withCommonOptions } from '../shared/data-options.ts'
import type { CommonOptions, StatusCommandOptions } from '../shared/data-options.ts'
import type { FinishOptions } from './upgrade.ts'

const STATUS_HELP = `
Asks each endpoint for its own status. Endpoints that do not answer are listed, too.

Examples:
  quorate status
  quorate status --check --endpoints http://127.0.0.1:7700    for health checks: is this node ready?

Exit codes: 0 a node answered (with --check: the node is ready), 5 no node answered (with --check: it is not ready).`

const CLUSTER_HELP = `
Any node returns the leader's view. A dash means unknown: without a leader, this is most of the table.

Examples:
  quorate cluster
  quorate cluster --json`

const TRANSFER_HELP = `
Useful before a node is taken down for maintenance. A node that is stopped with SIGTERM does it by itself.

Examples:
  quorate transfer-leader                          to the member that is most up to date
  quorate transfer-leader n2`

const UPGRADE_HELP = `
Install the new release on one node after another, the leader last. Until the upgrade is finished, the new operations are
refused, and every node can go back to the older release.

Examples:
  quorate upgrade status
  quorate upgrade finish                           when the new release has proved itself
  quorate upgrade finish --without n3              n3 is gone for good

Exit codes: 0 done, 1 a member lacks the new release, 5 no node could answer, 6 the outcome is unknown.`

const COMPACT_HELP = `
Reads and watches below REVISION are refused afterwards. Nodes remove old history by themselves; this command removes
more.

Example:
  quorate compact 120000

Exit codes: 0 done, 1 it is already compacted, 2 the store has not reached that revision, 5 no node could accept it,
6 the outcome is unknown.`

export function registerStatus(program: Command, io: DataIo): void {
  const command = program
    .command('status')
    .summary('show every node')
    .description('Shows the status of each node: its role, the leader, and how up to date it is.')
    .option('--check', 'only check whether the first endpoint is ready')
  withCommonOptions(command)
    .addHelpText('after', STATUS_HELP)
    .action(async (options: StatusCommandOptions) => {
      if (options.check === true) {
        const { checkStatus } = await import('./status-check.ts')
        await checkStatus(io, options)
        return
      }
      const { status } = await import('./status.ts')
      await status(io, options)
    })
}

export function registerCluster(program: Command, io: DataIo): void {
  const command = program
    .command('cluster')
    .summary('show the members')
    .description('Shows the members of the cluster.')
  withCommonOptions(command)
    .addHelpText('after', CLUSTER_HELP)
    .action(async (options: CommonOptions) => {
      const { cluster } = await import('./cluster.ts')
      await cluster(io, options)
    })
}

export function registerTransferLeader(program: Command, io: DataIo): void {
  const command = program
    .command('transfer-leader')
    .summary('hand leadership over')
    .description('Hands leadership to another member.')
    .argument('[NAME]', 'the new leader')
  withCommonOptions(command)
    .addHelpText('after', TRANSFER_HELP)
    .action(async (name: string | undefined, options: CommonOptions) => {
      const { transferLeader } = await import('./cluster.ts')
      await transferLeader(io, name, options)
    })
}

export function registerUpgrade(program: Command, io: DataIo): void {
  const upgrade = program.command('upgrade').summary('see and finish an upgrade').addHelpText('after', UPGRADE_HELP)
  withCommonOptions(
    upgrade
      .command('status')
      .summary('show the release of each member')
      .description('Shows the release of each member, and what is left to do.'),
  ).action(async (options: CommonOptions) => {
    const { status } = await import('./upgrade.ts')
    await status(io, options)
  })
  withCommonOptions(
    upgrade
      .command('finish')
      .summary('allow the new operations')
      .description('Raises the cluster version. After that, no node can go back to the older release.')
      .option('--without <NAME...>', 'finish although these members cannot be reached, because they are gone for good'),
  ).action(async (options: FinishOptions) => {
    const { finish } = await import('./upgrade.ts')
    await finish(io, options)
  })
}

export function registerCompact(program: Command, io: DataIo): void {
  const command = program
    .command('compact')
    .summary('forget history')
    .description('Forgets the history below a revision.')
    .argument('<REVISION>', 'the first revision to keep', wholeNumber)
  withCommonOptions(command)
    .addHelpText('after', COMPACT_HELP)
    .action(async (revision: number, options: CommonOptions) => {
      const { compact } = await import('../data/store-actions.ts')
      await compact(io, revision, options)
    })
}
