// Arguments, options and help of `export` and `import`. The implementations are loaded on demand.
import { Option } from 'commander'
import type { Command } from 'commander'
import type { DataIo } from '../shared/data-io.ts'
import {
  ifAbsentOption,
  milliseconds,
  noteOption,
  wholeNumber,
  withCommonOptions,
  withRangeOptions,
} from '../shared/data-options.ts'
import { withEtcdOptions } from '../from-etcd/etcd-options.ts'
import type { EtcdOptions } from '../from-etcd/etcd-options.ts'
import type { ExportOptions } from './export.ts'
import type { ImportOptions } from './import.ts'

/** How long an export or import waits for unavailable nodes by default. */
export const TRANSFER_TIMEOUT_MS = 30_000

const EXPORT_HELP = `
Without a range, all keys are exported. Each line is an entry in JSON; the last one is {"end":true,"count":N,"revision":R}.
A file without it is incomplete, and quorate import refuses it.

Examples:
  quorate export > all.jsonl
  quorate export --prefix config/ --output config.jsonl
  quorate export --revision 17 | gzip > then.jsonl.gz    as it was at revision 17

Exit codes: 0 complete, 1 not complete, 2 wrong usage, 5 no node could answer.`

const IMPORT_HELP = `
FILE is an export of Quorate, of etcd (etcdctl get --prefix '' -w json) or of Consul (consul kv export), or your own
JSON: a flat object, or entries with "key" and "value", one per line or in an array. A file is checked
as a whole before anything is written; standard input cannot be. Keys that are equal already are skipped, so after an
interruption the same command goes on.

Examples:
  quorate import all.jsonl
  quorate import all.jsonl --from-prefix config/ --to-prefix copy/
  etcdctl get --prefix '' -w json | quorate import -
  quorate import --from-etcd http://10.1.0.1:2379 --prefix shop/    follow a running etcd

With --from-etcd, programs can use etcd until everything is here: stop their writes, wait for "0 behind", press Ctrl-C, and
start them with this store. The same command goes on after an interruption.

Exit codes: 0 the store has all keys, 1 some were left out or are missing in the file, 2 wrong usage or an invalid file,
5 no node could accept it, 6 not finished: run it again.`

export function registerImport(program: Command, io: DataIo): void {
  const command = program
    .command('import')
    .summary('write the keys of a file, or of a running etcd')
    .description('Writes the keys of an export, or of a running etcd, into the store.')
    .argument('[FILE]', 'the export, or - to read standard input')
    .addOption(ifAbsentOption())
    .addOption(new Option('--prefix <TEXT>', 'only keys that begin with this').conflicts('fromPrefix'))
    .option('--from-prefix <TEXT>', 'the same, for --to-prefix')
    .option('--to-prefix <TEXT>', 'what they begin with instead')
    .option('--key64', 'the prefixes are base64url: for keys that are not text')
    .addOption(
      new Option('--lease-ttl <TIME>', 'time to live of keys with a lease whose own time is not known').argParser(
        milliseconds,
      ),
    )
    .option('--incomplete', 'import a file though entries are missing')
    .option('--dry-run', 'only say what would be written')
    .addOption(noteOption())
  withEtcdOptions(command)
  withCommonOptions(command, 'how long to wait for nodes that do not answer', TRANSFER_TIMEOUT_MS)
    .addHelpText('after', IMPORT_HELP)
    .action(async (file: string | undefined, options: ImportOptions & Partial<EtcdOptions>) => {
      const { fromEtcd } = options
      if ((file === undefined) === (fromEtcd === undefined))
        command.error('error: give a FILE, - for standard input, or --from-etcd')
      if (fromEtcd !== undefined) {
        const { importFromEtcd } = await import('../from-etcd/import-etcd.ts')
        await importFromEtcd(io, { ...options, fromEtcd })
      } else if (file !== undefined) {
        const { importFile } = await import('./import.ts')
        await importFile(io, file, options)
      }
    })
}

export function registerExport(program: Command, io: DataIo): void {
  const command = program
    .command('export')
    .summary('write a range to a file')
    .description('Writes the entries of a range, all at one revision, as lines of JSON.')
    .addOption(new Option('--revision <N>', 'the state at this revision of the store').argParser(wholeNumber))
    .option('--output <FILE>', 'write to this file, which appears or is replaced when it is complete')
    .option('--key64', 'the range is base64url: for keys that are not text')
  withCommonOptions(withRangeOptions(command), 'how long to wait for nodes that do not answer', TRANSFER_TIMEOUT_MS)
    .addHelpText('after', EXPORT_HELP)
    .action(async (options: ExportOptions) => {
      const { exportRange } = await import('./export.ts')
      await exportRange(io, options)
    })
}
