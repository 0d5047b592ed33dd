// Arguments, options and help of `log`, `diff` and `revert`. The implementations are loaded on demand.
import { Option } from 'commander'
import type { Command } from 'commander'
import type { DataIo } from '../shared/data-io.ts'
import { noteOption, wholeNumber, withKeyOptions } from '../shared/data-options.ts'
import type { DiffCommandOptions } from './diff.ts'
import type { LogOptions } from './log.ts'
import { pointInTimeArgument } from './point-in-time.ts'
import type { RevertCommandOptions } from './revert.ts'

const POINT_IN_TIME_HELP = `
Moments are in local time: 10:30, yesterday, 'friday 17:00', '2 hours ago', 2026-12-18, or a revision such as r812.`

const LOG_HELP = `
A KEY that ends with a slash means all keys below it; repeated changes of a key by one author within an hour are then one
line. Without KEY, the changes of all keys are listed.
${POINT_IN_TIME_HELP}

Examples:
  quorate log config/color --values
  quorate log config/ --since yesterday

Exit codes: 0 done, 2 wrong usage, 5 no node could answer.`

const DIFF_HELP = `
A KEY that ends with a slash means all keys below it.
${POINT_IN_TIME_HELP}

Examples:
  quorate diff config/ --since yesterday
  quorate diff config/app --since r812 --until r840

Exit codes: 0 done, 1 the history does not go back that far, 2 wrong usage, 5 no node could answer.`

const REVERT_HELP = `
Shows the difference and asks. Up to 128 keys are restored atomically. More keys are restored in batches; if that is
interrupted, run the same revert again to resume. Keys with a lease stay as they are.
A KEY that ends with a slash means all keys below it.
${POINT_IN_TIME_HELP}

Examples:
  quorate revert config/ --to 10:30 -m 'the port was wrong'
  quorate revert config/ --to yesterday --except config/visits config/cache/

Exit codes: 0 done, 1 not confirmed, or the history does not go back that far, 2 wrong usage, 4 somebody changed the keys
meanwhile, 5 no node could accept it (nothing was changed), 6 the outcome is unknown.`

export function registerHistory(program: Command, io: DataIo): void {
  registerLog(program, io)
  registerDiff(program, io)
  registerRevert(program, io)
}

const prefixOption = (): Option => new Option('--prefix <TEXT>', "all keys that begin with this; '' means all keys")

const pointInTimeOption = (flags: string, description: string): Option =>
  new Option(flags, description).argParser(pointInTimeArgument)

function registerLog(program: Command, io: DataIo): void {
  const command = program
    .command('log')
    .summary('who changed a key or folder, and when')
    .description('Lists the changes of a key or folder, newest first: time, author, revision, size, note.')
    .argument('[KEY]', 'the key, or a folder such as config/')
    .addOption(prefixOption())
    .addOption(pointInTimeOption('--since <MOMENT>', 'only changes after it'))
    .addOption(
      new Option('--limit <N>', 'maximum number of lines (default: 30; with --json all)').argParser(wholeNumber),
    )
    .option('--values', 'print the beginning of each value, too')
  withKeyOptions(command)
    .addHelpText('after', LOG_HELP)
    .action(async (key: string | undefined, options: LogOptions) => {
      const { log } = await import('./log.ts')
      await log(io, key, options)
    })
}

function registerDiff(program: Command, io: DataIo): void {
  const command = program
    .command('diff')
    .summary('compare a key or folder with the past')
    .description('Shows how a key or folder differs from what it was.')
    .argument('[KEY]', 'the key, or a folder such as config/')
    .addOption(prefixOption())
    .addOption(pointInTimeOption('--since <MOMENT>', 'what to compare with').makeOptionMandatory())
    .addOption(pointInTimeOption('--until <MOMENT>', 'the later moment (default: now)'))
  withKeyOptions(command)
    .addHelpText('after', DIFF_HELP)
    .action(async (key: string | undefined, options: DiffCommandOptions) => {
      const { diff } = await import('./diff.ts')
      await diff(io, key, options)
    })
}

function registerRevert(program: Command, io: DataIo): void {
  const command = program
    .command('revert')
    .summary('put a key or folder back')
    .description('Puts a key or folder back to what it was.')
    .argument('[KEY]', 'the key, or a folder such as config/')
    .addOption(prefixOption())
    .addOption(pointInTimeOption('--to <MOMENT>', 'what to go back to').makeOptionMandatory())
    .option('--except <KEY...>', 'keys, and folders such as config/cache/, that stay as they are')
    .option('--dry-run', 'show what would be written, and write nothing')
    .option('-y, --yes', 'do not ask')
    .addOption(noteOption())
  withKeyOptions(command)
    .addHelpText('after', REVERT_HELP)
    .action(async (key: string | undefined, options: RevertCommandOptions) => {
      const { revert } = await import('./revert.ts')
      await revert(io, key, options)
    })
}
