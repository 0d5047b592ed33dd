// Arguments, options and help of `quorate init`. The implementation is loaded on demand.
import type { Command } from 'commander'
import { lazy, type DataIo } from '../shared/data-io.ts'
import { memberName, milliseconds } from '../shared/data-options.ts'
import { location } from '../shared/usage-errors.ts'

const HELP = `
HOST is the IP address or host name at which clients and other nodes reach the machine. Put an IPv6 address in brackets.
Clients use PORT (default: 7700), and the nodes use the next port. With a host name or a public address, a node listens
on all interfaces.

DIRECTORY gets a CA, the secrets, quorate.env for your shell, and a subdirectory to copy to each machine. There,
install.sh installs and starts the node. Every run issues new certificates, and keeps all secrets and earlier options.
The machines of the first run bootstrap the cluster, and later ones join it. The command connects to nothing.

Examples:
  quorate init cluster n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3 --backup-to /mnt/nas/quorate --zones a,b,c
  quorate init cluster --join n4=10.0.0.4 --zones a   add a machine, or replace a lost one
  quorate init cluster                                renew the certificates
  quorate init cluster --names quorate.example        set their further names, such as a load balancer's

Exit codes: 0 success, 1 a file cannot be read or written (it is safe to run the command again), 2 invalid usage.`

export function registerInit(program: Command, io: DataIo): void {
  program
    .command('init')
    .summary('write the files of a secure cluster')
    .description('Writes the files of a cluster with HTTPS, accounts and encrypted backups, for machines with systemd.')
    .argument('<DIRECTORY>', 'a new or empty directory, or that of an earlier run')
    .argument('[MACHINE...]', 'NAME=HOST or NAME=HOST:PORT')
    .option('--backup-to <PLACE>', 'a directory that all machines share, or s3://BUCKET/PREFIX', location)
    .option('--backup-region <NAME>', 'region of the bucket')
    .option('--backup-endpoint <URL>', 'URL of the S3-compatible service', location)
    .option('--zones <NAME,...>', 'the zone of each MACHINE, in the same order', (text) =>
      text.split(',').map(memberName),
    )
    .option(
      '--names <NAME,...>',
      "add these host names or addresses to every certificate; '' for none",
      (text, earlier: readonly string[] | undefined) => [...(earlier ?? []), ...text.split(/[\s,]+/).filter(Boolean)],
    )
    .option('--lifetime <TIME>', 'how long the certificates are valid, such as 90d (default: 365d)', milliseconds)
    .option('--join', 'the machines join the cluster of DIRECTORY, and replace any with the same names')
    .option('--remove <NAME>', 'omit this former member from the files', memberName)
    .option('--json', 'print one JSON object')
    .addHelpText('after', HELP)
    .action(lazy(io, async () => (await import('./init.ts')).init))
}
