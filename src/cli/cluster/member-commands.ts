// Arguments, options and help of `quorate member`. The implementation is loaded on demand.
import { InvalidArgumentError } from 'commander'
import type { Command } from 'commander'
import { MEMBER_NAME } from '../../api/json/members.ts'
import type { DataIo } from '../shared/data-io.ts'
import { withCommonOptions } from '../shared/data-options.ts'
import type { CommonOptions } from '../shared/data-options.ts'
import type { NewMemberOptions, ReplaceOptions } from './new-member.ts'

const EXIT_CODES = `
Exit codes: 0 done, 1 refused: the message says why, 2 wrong usage, 3 there is no such member, 5 no node could do it
(nothing was changed), 6 the outcome is unknown: run the command again, a repeat does no harm.`

const REMOVE_EXIT_CODES = `
Exit codes: 0 done, also if a name has no member any more, 1 refused: the message says why, 2 wrong usage, 5 no node could do
it (nothing was changed), 6 the outcome is unknown: run the command again, a repeat does no harm.`

const HELP = `
Three voters survive the loss of one, five the loss of two. A new member becomes a voter by itself, when it has all data
and voters stay odd in number. Until then it is a standby.

Examples:
  quorate member list
  quorate member add n4                            then n5: from three voters to five
  quorate member remove n4 n5                      and back, in one change
  quorate member replace n3                        n3 is lost
${EXIT_CODES}`

const LIST_HELP = `
LAG is the number of entries that a member has not stored yet. A dash means unknown: without a leader, this is most of the
table.

Examples:
  quorate member list
  quorate member list --json                       the same as quorate cluster --json

Exit codes: 0 done, 5 no node could answer.`

const ADD_HELP = `
Nothing changes in the cluster until the new member has started, and has shown that the leader can reach it.

Examples:
  quorate member add n4 --host 10.0.0.4
  quorate member add n4 --wait                     and wait until it is a voter or a standby

Exit codes: 0 done, 1 the name is taken or an upgrade is not finished, 2 wrong usage, 5 no node could answer.`

const REPLACE_HELP = `
The lost member counts until the new one has all data, then they change places. So the cluster never has fewer voters.

Examples:
  quorate member replace n3                        the new member has the same name
  quorate member replace n3 --by n6 --host 10.0.0.6 --wait
${EXIT_CODES}`

const REMOVE_HELP = `
The members leave for good: they stop, and start again only with an empty data directory. Members that are removed together
leave in one change. The leader refuses if too few of the others answer.

Examples:
  quorate member remove n5
  quorate member remove n4 n5                      from five voters to three
${REMOVE_EXIT_CODES}`

const PROMOTE_HELP = `
Needed only for members that were demoted, and for an even number or more than five voters: others become voters by
themselves.

Example:
  quorate member promote n4
${EXIT_CODES}`

const DEMOTE_HELP = `
A standby keeps all data and serves reads, but writes do not wait for it and it does not count. It stays one until it is
promoted.

Example:
  quorate member demote n3                         for example, because its disk is slow
${EXIT_CODES}`

const CANCEL_HELP = `
Writes wait while the new voters have not stored a change. The leader takes it back by itself after two election timeouts;
this does it at once. quorate member list shows a change that is under way.

Example:
  quorate member cancel

Exit codes: 0 taken back, or nothing to do, 1 too late, 2 wrong usage, 5 no node could do it, 6 the outcome is unknown: run
the command again, a repeat does no harm.`

const DISTRUST_HELP = `
Members compare their states all the time, and the majority is right. Without a majority, writes wait: then order this for
the member that is wrong. It keeps its state for analysis, beside the new one, while there is room.

Example:
  quorate member distrust n3
${EXIT_CODES}`

export function registerMember(program: Command, io: DataIo): void {
  const member = program
    .command('member')
    .summary('list, add, replace and remove members')
    .description('Shows and changes the members of the cluster while it runs.')
    .addHelpText('after', HELP)
  registerList(member, io)
  registerAdd(member, io)
  registerReplace(member, io)
  registerDistrust(member, io)
  registerCancel(member, io)
  const actions = [
    ['remove', 'remove members', 'Removes members from the cluster.', REMOVE_HELP],
    ['promote', 'make members voters', 'Makes members voters.', PROMOTE_HELP],
    ['demote', 'make members standbys', 'Makes members standbys.', DEMOTE_HELP],
  ] as const
  for (const [action, summary, description, help] of actions)
    withCommonOptions(
      member.command(action).summary(summary).description(description).argument('<NAME...>', 'the members'),
    )
      .addHelpText('after', help)
      .action(async (names: string[], options: CommonOptions) => {
        const { changeMembership } = await import('./members.ts')
        await changeMembership(io, action, names, options)
      })
}

function registerList(member: Command, io: DataIo): void {
  const command = member
    .command('list')
    .summary('show the members')
    .description('Shows who counts, who does not and why, and how many more may fail.')
  withCommonOptions(command)
    .addHelpText('after', LIST_HELP)
    .action(async (options: CommonOptions) => {
      const { list } = await import('./members.ts')
      await list(io, options)
    })
}

function registerAdd(member: Command, io: DataIo): void {
  const command = member
    .command('add')
    .summary('print the command that starts a new member')
    .description('Prints the command that starts a new member.')
    .argument('<NAME>', 'the new member', memberName)
  withNewMemberOptions(command)
    .addHelpText('after', ADD_HELP)
    .action(async (name: string, options: NewMemberOptions) => {
      const { add } = await import('./new-member.ts')
      await add(io, name, options)
    })
}

function registerReplace(member: Command, io: DataIo): void {
  const command = member
    .command('replace')
    .summary('let a new member take the place of a lost one')
    .description('Lets a new member take the place of a lost one, and prints the command that starts it.')
    .argument('<NAME>', 'the lost member', memberName)
    .option('--by <NAME>', 'the new member (default: one with the same name)', memberName)
  withNewMemberOptions(command)
    .addHelpText('after', REPLACE_HELP)
    .action(async (name: string, options: ReplaceOptions) => {
      const { replace } = await import('./new-member.ts')
      await replace(io, name, options)
    })
}

function registerDistrust(member: Command, io: DataIo): void {
  const command = member
    .command('distrust')
    .summary('let a member with a wrong state receive another one')
    .description('Lets a member give up its state and receive another one from the leader.')
    .argument('<NAME>', 'the member whose state is wrong', memberName)
  withCommonOptions(command)
    .addHelpText('after', DISTRUST_HELP)
    .action(async (name: string, options: CommonOptions) => {
      const { distrust } = await import('./members.ts')
      await distrust(io, name, options)
    })
}

function registerCancel(member: Command, io: DataIo): void {
  const command = member
    .command('cancel')
    .summary('take back a change of voters that is under way')
    .description('Takes back a change of voters that has not taken effect yet.')
  withCommonOptions(command)
    .addHelpText('after', CANCEL_HELP)
    .action(async (options: CommonOptions) => {
      const { cancel } = await import('./members.ts')
      await cancel(io, options)
    })
}

const withNewMemberOptions = (command: Command): Command =>
  withCommonOptions(
    command
      .option('--host <HOST>', 'address of the new machine, for the command that is printed')
      .option('--wait', 'wait until the new member has all data and has its place'),
    'for each question to the cluster; the wait for the member is not included',
  )

function memberName(text: string): string {
  if (MEMBER_NAME.test(text)) return text
  throw new InvalidArgumentError('It must have 1 to 64 letters, digits, dots, underscores or dashes.')
}
