// An HTTP load generator process. It takes LoadOptions as a JSON argument, prints one line when the measurement starts,
// and prints the result as one line of JSON.
import { argv, stdout } from 'node:process'
import { Load } from './load.ts'
import type { LoadOptions } from './load.ts'

const options = JSON.parse(argv[2] ?? '') as LoadOptions
const load = new Load(options, {
  onStart: () => void stdout.write('{"started":true}\n'),
})
process.once('SIGTERM', () => load.stop())
const result = await load.run()
stdout.write(`${JSON.stringify(result)}\n`, () => process.exit(0))
