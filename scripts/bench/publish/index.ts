// The command that generates the published files from existing results.
import { stdout } from 'node:process'
import { parseCommandLine } from '../../command-line.ts'
import { publish, readResults } from './files.ts'

const HELP = `npx tsx scripts/bench/publish/index.ts [--from FILE]

Generates docs/internals/benchmarks.md, its chart and the README's table from docs/internals/benchmarks.json, without measuring.

  --from FILE   first replace that file with the results.json of a run
`

const { from } = parseCommandLine(HELP, {
  options: { from: { type: 'string' }, help: { type: 'boolean', short: 'h' } },
})
stdout.write(`Wrote ${publish(readResults(from)).join(', ')}\n`)
