// Arguments, options and help of `quorate dev`.
import { existsSync } from 'node:fs'
import { InvalidArgumentError, Option, type Command } from 'commander'
import { unprocessedText } from '../../server/config/raw-values.ts'
import { SETTINGS_SCHEMA } from '../../server/config/settings.ts'
import { withVariable } from '../shared/data-options.ts'
import { NODES_MAX } from './dev-plan.ts'
import type { DevCommandOptions } from './run-dev.ts'

const HELP = `
Node n1 listens on the base port (HTTP) and the next one (peers), n2 ten ports higher, and so on, all on 127.0.0.1.
Each store (quorate store create) uses these ports plus a multiple of 100.
To save disk space, the nodes default to --log-segment-size 4MiB and --ballast-size 0.
A node that dies is restarted after two seconds. Kill one to see what happens.
If you change the number of nodes between runs, the cluster grows or shrinks and keeps its data.

Examples:
  quorate dev
  quorate dev --nodes 5`

export function registerDev(program: Command): void {
  program
    .command('dev')
    .summary('run a cluster on this machine')
    .description('Runs a cluster on this machine, for development: one process per node, until Ctrl-C.')
    .addOption(
      withVariable(new Option('--nodes <COUNT>', `number of nodes, 1 to ${NODES_MAX}`), 'QUORATE_NODES')
        .default(3)
        .argParser((text) => wholeNumber(text, 1, NODES_MAX)),
    )
    .addOption(
      withVariable(
        new Option('--data-dir <DIR>', 'data directory, with one subdirectory per node'),
        'QUORATE_DATA_DIR',
      ).default('./data'),
    )
    .hook('preAction', (command) => {
      const { dataDir } = command.opts<{ dataDir: string }>()
      const isVariable = command.getOptionValueSource('dataDir') === 'env'
      const problem = isVariable && !existsSync(dataDir) && unprocessedText(dataDir, true)
      if (problem) command.error(`error: QUORATE_DATA_DIR ${problem}`)
    })
    .addOption(
      withVariable(new Option('--base-port <PORT>', 'HTTP port of n1'), 'QUORATE_BASE_PORT')
        .default(7700)
        .argParser((text) => wholeNumber(text, 1, 65_534)),
    )
    .addOption(
      withVariable(new Option('--log-level <LEVEL>', 'minimum log level of the nodes'), 'QUORATE_LOG_LEVEL')
        .choices(SETTINGS_SCHEMA.properties['log-level'].enum)
        .default('info'),
    )
    .option('--tls', 'also serve HTTPS, with a generated certificate for localhost')
    .option('--no-restart', 'do not restart nodes that die')
    .addHelpText('after', HELP)
    .action(async (options: DevCommandOptions) => {
      const { runDev } = await import('./run-dev.ts')
      process.exitCode = await runDev(options)
    })
}

function wholeNumber(text: string, min: number, max: number): number {
  const value = /^\d{1,5}$/.test(text) ? Number(text) : Number.NaN
  if (value >= min && value <= max) return value
  throw new InvalidArgumentError(`It must be an integer from ${min} to ${max}.`)
}
