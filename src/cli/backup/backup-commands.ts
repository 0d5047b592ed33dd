// Arguments, options and help of `backup`, `restore` and `recover`. The implementations are loaded on demand.
import type { Command } from 'commander'
import { processIo } from '../shared/data-io.ts'
import type { DataIo } from '../shared/data-io.ts'
import { withCommonOptions } from '../shared/data-options.ts'
import type { ArchiveCommandOptions, VerifyOptions } from './archive.ts'
import type { BackupOptions } from './backup.ts'
import type { RestoreOptions } from './restore.ts'

const BACKUP_HELP = `
The backup has everything that was acknowledged before the command began. Other clients are served meanwhile. The file is
read back at the end.

Examples:
  quorate backup /backups/                         a file named after node, time and revision
  quorate backup today.backup --key-file key       encrypted; a key: openssl rand -out key 32
  quorate backup - | ssh host 'cat > q.backup'
  quorate backup verify today.backup               can it be restored?`

const RESTORE_HELP = `
Makes the data directory of the first node of a new cluster. The other nodes join it with empty directories. Keys and leases
are there again; locks and sessions are not. Revisions and fencing tokens go on above all that the lost cluster gave out, so
watches and caches notice.

SOURCE is a backup, a folder or bucket with scheduled backups (--backup-to of quorate serve), or the data directory of a node
that does not run (see quorate recover).

Examples:
  quorate restore today.backup --data-dir /var/lib/quorate --name n1 --peer-advertise 10.0.0.1:7701 --dead n1,n2,n3
  quorate restore today.backup --data-dir ./trial --name n1 --copy       beside the living cluster`

const RECOVER_HELP = `
For a cluster that has lost a majority of its nodes for ever. Copy the data directories that are left to one machine, and give
all of them. Nothing in them is changed.

Example:
  quorate recover /mnt/n1 /mnt/n3`

export function registerBackupCommands(program: Command, io: DataIo = processIo()): void {
  const command = program
    .command('backup')
    .summary('save everything to a file')
    .description('Saves the whole state of the cluster.')
  const create = command
    .command('create', { isDefault: true, hidden: true })
    .argument('<TARGET>', 'a file, a directory, s3://BUCKET/PREFIX, or - for standard output')
    .option('--key-file <FILE>', 'encrypt it with the content of this file')
  withCommonOptions(withBucketOptions(create)).action(async (target: string, options: BackupOptions) => {
    const { backup } = await import('./backup.ts')
    await backup(io, target, options)
  })
  command.addHelpText('after', BACKUP_HELP)
  withBucketOptions(command.command('list'))
    .summary('list scheduled backups')
    .description('Lists the scheduled backups in a folder or bucket, and how far a restore from them can go.')
    .argument('<PLACE>', 'as given to --backup-to of quorate serve')
    .option('--json', 'print one JSON object')
    .action(async (location: string, options: ArchiveCommandOptions) => {
      const { listBackups } = await import('./backup.ts')
      await listBackups(io, location, options)
    })
  withBucketOptions(command.command('verify'))
    .summary('check backups')
    .description(
      'Checks every byte of a backup, or of all scheduled backups of a folder or bucket, and restores the latest state into a temporary directory.',
    )
    .argument('<SOURCE>', 'a backup, or the place of --backup-to')
    .option('--cluster <ID>', 'check only the scheduled backups of this cluster')
    .option('--key-file <FILE>', 'the key of an encrypted backup')
    .option('--quick', 'compare only checksums, and restore nothing')
    .option('--json', 'print one JSON object')
    .action(async (file: string, options: VerifyOptions) => {
      const { verify } = await import('./backup.ts')
      await verify(io, file, options)
    })
  // Configured last, because subcommands that are added later would inherit it.
  command.configureHelp({
    commandUsage: () => 'quorate backup [options] <TARGET>\n       quorate backup <command>',
    visibleArguments: () => create.createHelp().visibleArguments(create),
    visibleOptions: () => create.createHelp().visibleOptions(create),
  })
  registerRestore(program, io)
  program
    .command('recover')
    .summary('compare what is left of a cluster without a majority')
    .description('Compares the data directories that are left of a cluster, and names the one to go on with.')
    .argument('<DIRECTORY...>', 'data directories of nodes that do not run')
    .option('--json', 'print one JSON object')
    .addHelpText('after', RECOVER_HELP)
    .action(async (paths: string[], options: { readonly json?: true }) => {
      const { recover } = await import('./recover.ts')
      await recover(io, paths, options)
    })
}

const withBucketOptions = (command: Command): Command =>
  command
    .option('--backup-region <NAME>', 'region of the bucket (default: AWS_REGION, otherwise us-east-1)')
    .option(
      '--backup-endpoint <URL>',
      'where the S3-compatible service is (default: AWS_ENDPOINT_URL_S3, otherwise AWS)',
    )

function registerRestore(program: Command, io: DataIo): void {
  withBucketOptions(program.command('restore'))
    .summary('begin a new cluster from a backup')
    .description('Begins a new cluster from a backup, or from what is left of a lost one.')
    .argument('<SOURCE>', 'a backup, the place of scheduled backups, or the data directory of a node that does not run')
    .requiredOption('--data-dir <DIR>', 'the new data directory: empty or missing')
    .requiredOption('--name <NAME>', 'the name of the node that will use it')
    .option('--peer-advertise <HOST:PORT>', 'its address for the other nodes, as for quorate serve', '127.0.0.1:7701')
    .option('--key-file <FILE>', 'the key of an encrypted backup')
    .option(
      '--at <TIME>',
      'from scheduled backups: the state at this time, such as 2026-03-01T09:30:00Z. Without a zone it is UTC',
    )
    .option('--revision <NUMBER>', 'from scheduled backups: the last state up to this revision')
    .option('--cluster <ID>', 'from scheduled backups: of this cluster, if there are several')
    .option('--dead <NAMES>', 'the members of the lost cluster, all gone for good: one that comes back is told to stop')
    .option('--copy', 'a copy for another purpose: the cluster of the backup may live')
    .option('--accept-loss', 'go on with the directory of one node, which may lack acknowledged writes')
    .option('--admin-token-file <FILE>', 'end all tokens of accounts; the administrator gets the one in this file')
    .option('--json', 'print one JSON object')
    .addHelpText('after', RESTORE_HELP)
    .action(async (source: string, options: RestoreOptions) => {
      const { restore } = await import('./restore.ts')
      await restore(io, source, options)
    })
}
