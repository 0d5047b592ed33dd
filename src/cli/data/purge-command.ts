// Arguments, options and help of `quorate purge`. The implementation is loaded on demand.
import type { Command } from 'commander'
import type { DataIo } from '../shared/data-io.ts'
import { withKeyOptions } from '../shared/data-options.ts'
import type { PurgeCommandOptions } from './purge.ts'

const HELP = `
The current value stays: replace or delete a secret first, then purge. Existing backups still contain the earlier
values. Each member rewrites its state, so the command takes longer for a large store; the members continue if it is
interrupted. Needs the admin role.

Examples:
  quorate del app/password && quorate purge app/password
  quorate purge --status

Exit codes: 0 no member has the values in its files, 1 it was rejected, 5 no node could accept it, or the members that
it names have not finished, 6 it may have been accepted: run it again.`

export function registerPurge(program: Command, io: DataIo): void {
  const command = program
    .command('purge')
    .summary('erase the earlier values of a key')
    .description('Erases all earlier values of one key from the history, and from the files of every member.')
    .argument('[KEY]', 'the key')
    .option('--status', 'only show which members have finished all purges')
  withKeyOptions(command, 'for each request with all attempts, such as 10s; the wait for the members has no limit')
    .addHelpText('after', HELP)
    .action(async (key: string | undefined, options: PurgeCommandOptions) => {
      const { purge } = await import('./purge.ts')
      await purge(io, key, options)
    })
}
