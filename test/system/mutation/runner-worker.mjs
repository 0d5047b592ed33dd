// A worker process that runs one suite with one mutation per request, and reports what failed. It loads vitest only
// once, because that takes longer than most suites. It is plain JavaScript, so it needs no loader, and it exits with
// its parent.
import { fileURLToPath } from 'node:url'
import { createVitest } from 'vitest/node'

const ROOT = fileURLToPath(new URL('../../..', import.meta.url))
// The parent process may run under vitest too.
delete process.env['VITEST']

async function runSuite({ id, suite, narrowedTo }) {
  // The injection plugin reads this each time the configuration is loaded.
  process.env['QUORATE_MUTATION'] = id
  const vitest = await createVitest('test', {
    root: ROOT,
    run: true,
    watch: false,
    project: [suite.includes('/exploration/') ? 'isolated' : 'unit'],
    // A thread starts faster than a process, and shares nothing with the next run.
    pool: 'threads',
    isolate: false,
    bail: 1,
    // The parent detects a hang, so that a slow run cannot count as a detection.
    testTimeout: 0,
    hookTimeout: 0,
    reporters: [{}],
    ...(narrowedTo === undefined ? {} : { testNamePattern: narrowedTo }),
  })
  try {
    await vitest.start([suite])
    const modules = vitest.state.getTestModules()
    const testsOf = (state) => modules.flatMap((module) => [...module.children.allTests(state)])
    const [failed] = testsOf('failed')
    const errors = [...modules.flatMap((module) => module.errors()), ...vitest.state.getUnhandledErrors()]
    return {
      passed: testsOf('passed').length,
      failed: failed && { name: failed.name, message: messageOf(failed.result().errors?.[0]) },
      errors: errors.map(messageOf),
    }
  } finally {
    await vitest.close()
  }
}

function messageOf(error) {
  return String(error?.stack ?? error?.message ?? error)
}

process.on('message', (order) => {
  runSuite(order).then(
    (found) => process.send(found),
    (error) => process.send({ passed: 0, failed: undefined, errors: [messageOf(error)] }),
  )
})
process.on('disconnect', () => process.exit())
