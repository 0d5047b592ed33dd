// Arguments, options and help of `mapreduce` and `worker`. The implementations are loaded on demand.
import { InvalidArgumentError, Option } from 'commander'
import type { Command } from 'commander'
import { processIo } from '../shared/data-io.ts'
import type { DataIo } from '../shared/data-io.ts'
import { bytes, wholeNumber, withCommonOptions } from '../shared/data-options.ts'
import type { CommonOptions } from '../shared/data-options.ts'
import { withLocalOptions } from './local-options.ts'
import type { LocalCommandOptions } from './local-options.ts'

export interface MapReduceOptions extends CommonOptions, LocalCommandOptions, TaskOptions {
  readonly out: string
  readonly reducers: number
  readonly attempts: number
  readonly splitSize?: number
  readonly encoding?: string
}

export interface WorkerOptions extends CommonOptions, LocalCommandOptions, TaskOptions {}

interface TaskOptions {
  readonly tasks?: number
  /** Former name of `tasks`, kept for compatibility. */
  readonly workers?: number
}

const MAPREDUCE_HELP = `
MODULE exports map(name, text), which makes pairs [key, value], and reduce(key, values), which returns the value of a line
in the result. INPUT is a file, a folder, or a pattern in quotes.

The job goes on if this command is killed, as long as a quorate worker runs in the same folder. Ctrl-C cancels it.
The file .quorate-mapreduce stays in the folder: workers know by it that they share one.

Examples:
  quorate mapreduce words.mjs 'input/**/*.txt' --output result
  quorate mapreduce top.mjs result --output top --reducers 1       the result of one job is the input of the next
  quorate mapreduce words.mjs input --output result --tasks 0      leave the work to quorate worker

Exit codes: 0 the result is complete, 1 the job failed, 2 wrong usage, 5 no node could answer, 130 cancelled.`

const WORKER_HELP = `
Run it in the same shared folder on each machine. It takes tasks of all jobs that are started in that folder.

The pairs between map and reduce go through the shared folder too. With --local-dir they stay on the machine that made
them, and the others fetch them from there.

Examples:
  cd /mnt/shared && quorate worker --endpoints http://10.0.0.1:7700
  cd /mnt/shared && quorate worker --endpoints http://10.0.0.1:7700 --local-dir /var/tmp

Exit codes: 0 ended by Ctrl-C, 2 wrong usage, 5 no node could answer.`

const NODES_TIMEOUT = 'for each call to the cluster, such as 10s'

export function registerMapReduce(program: Command, io: DataIo = processIo()): void {
  const mapReduce = program
    .command('mapreduce')
    .summary('run a map and a reduce function on many files')
    .description('Runs a map and a reduce function on text files, with all workers in this folder.')
    .argument('<MODULE>', 'a JavaScript module')
    .argument('<INPUT...>', 'text files')
    .option('--output <FOLDER>', 'where the result appears when it is complete; it must not exist (required)')
    .addOption(new Option('--out <FOLDER>').hideHelp().conflicts('output'))
    .addOption(new Option('--reducers <N>', 'files of the result').default(4).argParser(wholeNumber))
    .addOption(new Option('--attempts <N>', 'failures of one task that end the job').default(3).argParser(wholeNumber))
  mapReduce.addOption(
    new Option('--split-size <SIZE>', 'input of one task: less where map takes long (default: 16MiB)').argParser(bytes),
  )
  mapReduce.addOption(
    new Option('--encoding <NAME>', 'of the input, such as windows-1252 (default: utf-8)').argParser(encoding),
  )
  withCommonOptions(withLocalOptions(withTasks(mapReduce)), NODES_TIMEOUT)
    .addHelpText('after', MAPREDUCE_HELP)
    .action(async (module: string, inputs: string[], options: MapReduceOptions & { readonly output?: string }) => {
      const out = options.output ?? options.out
      if (out === undefined) mapReduce.error("error: required option '--output <FOLDER>' not specified")
      const { mapReduce: run } = await import('./mapreduce.ts')
      await run(io, module, inputs, { ...options, out })
    })
  const worker = program
    .command('worker')
    .summary('run tasks of quorate mapreduce')
    .description('Runs tasks of the jobs in this folder, until Ctrl-C.')
  withCommonOptions(withLocalOptions(withTasks(worker)), NODES_TIMEOUT)
    .addHelpText('after', WORKER_HELP)
    .action(async (options: WorkerOptions) => {
      const { worker: run } = await import('./worker.ts')
      await run(io, options)
    })
}

const withTasks = (command: Command): Command =>
  command
    .addOption(
      new Option('--tasks <N>', 'tasks at the same time in this process (default: one for each core)').argParser(
        wholeNumber,
      ),
    )
    .addOption(new Option('--workers <N>').hideHelp().conflicts('tasks').argParser(wholeNumber))

function encoding(text: string): string {
  let name: string
  try {
    name = new TextDecoder(text.trim()).encoding
  } catch {
    throw new InvalidArgumentError('It must be the name of an encoding, such as windows-1252, shift_jis or gb18030.')
  }
  if (name.startsWith('utf-16')) throw new InvalidArgumentError('Convert files in UTF-16 with iconv first.')
  return name
}
