// Arguments, options and help of `doctor`, `top` and `support`. The implementations are loaded on demand.
import type { Command } from 'commander'
import type { DataIo } from '../shared/data-io.ts'
import { withCommonOptions } from '../shared/data-options.ts'
import type { CommonOptions } from '../shared/data-options.ts'

const DOCTOR_HELP = `
Asks all nodes, also those that --endpoints does not name. With accounts, it needs a token with the right status.

Exit codes: 0 nothing is wrong (there may be notes), 1 something is, 2 wrong usage, 5 no node answers.`

const TOP_HELP = `
Rates are those of the last two seconds. Ctrl-C ends it.

Exit codes: 0 ended with Ctrl-C, 5 no node answers.`

const BUNDLE_HELP = `
The file has the status, members, metrics and findings of all nodes, as JSON lines. It has no keys, no values and no secrets.

Example:
  quorate support bundle                           writes quorate-support.jsonl.gz

Exit codes: 0 written, 1 the file cannot be written, or the nodes refuse to answer, 5 no node answers.`

export function registerDoctor(program: Command, io: DataIo): void {
  withCommonOptions(
    program
      .command('doctor')
      .summary('say what is wrong, and what to do')
      .description('Says what is wrong with a cluster, why it matters, and what to run.'),
  )
    .addHelpText('after', DOCTOR_HELP)
    .action(async (options: CommonOptions) => {
      const { doctor } = await import('./doctor.ts')
      await doctor(io, options)
    })
  withCommonOptions(
    program.command('top').summary('show what the nodes do').description('Shows what each node does, until Ctrl-C.'),
  )
    .addHelpText('after', TOP_HELP)
    .action(async (options: CommonOptions) => {
      const { top } = await import('./top.ts')
      await top(io, options)
    })
  const support = program
    .command('support')
    .summary('collect what a report of a problem needs')
    .description('Helps to report problems.')
  withCommonOptions(
    support
      .command('bundle')
      .summary('write it to a file')
      .description('Writes what a report of a problem needs to a file.')
      .argument('[FILE]', 'the file', 'quorate-support.jsonl.gz'),
  )
    .addHelpText('after', BUNDLE_HELP)
    .action(async (file: string, options: CommonOptions) => {
      const { bundle } = await import('./support.ts')
      await bundle(io, file, options)
    })
}
