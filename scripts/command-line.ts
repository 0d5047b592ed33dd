// Option parsing shared by the scripts.
import { exit, stderr, stdout } from 'node:process'
import { parseArgs, type ParseArgsConfig } from 'node:util'
// oxlint-disable-next-line import/no-unassigned-import -- it changes the environment
import './no-instance-metadata.ts'

/** Parses the command line. Exits after `--help`, or with code 2 on an unknown option. */
export function parseCommandLine<const T extends ParseArgsConfig>(
  help: string,
  config: T,
): ReturnType<typeof parseArgs<T>>['values'] {
  let values: ReturnType<typeof parseArgs<T>>['values']
  try {
    values = parseArgs(config).values
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    if (code?.startsWith('ERR_PARSE_ARGS') !== true) throw error
    stderr.write(`${message}\n\n${help}`)
    exit(2)
  }
  if ('help' in values && values['help'] === true) {
    stdout.write(help)
    exit(0)
  }
  return values
}
