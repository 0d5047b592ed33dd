// Mutation testing (npm run mutate), with known bugs or with generated mutants.
import process, { argv, exit, stderr, stdout } from 'node:process'
import { parseOptions, UsageError } from './options.ts'

// Call `exit` on a signal, so that the exit handlers stop the tests and remove the copies of the sources.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => exit(1))

try {
  const options = parseOptions(argv.slice(2))
  const hasPassed =
    options.kind === 'known'
      ? await (await import('./known-bugs.ts')).testKnownBugs(options)
      : await (await import('./generated.ts')).testGeneratedMutants(options)
  stdout.write('', () => exit(hasPassed ? 0 : 1))
} catch (error) {
  if (!(error instanceof UsageError)) throw error
  stderr.write(`${error.message}\n`)
  exit(2)
}
