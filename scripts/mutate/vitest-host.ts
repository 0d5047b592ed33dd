// A process that keeps vitest and its transformed modules loaded. For each message, it starts a test process with
// that file. When the process has exited, it responds with the errors that vitest has seen outside the tests.
import { join, resolve } from 'node:path'
import process from 'node:process'
import { createVitest } from 'vitest/node'

export type HostResponse = readonly string[]

const starting = createVitest('test', { watch: false, reporters: [{}], silent: true, update: 'none' }).then(
  async (vitest) => {
    for (const { config } of vitest.projects) config.runner = join(import.meta.dirname, 'switching-runner.ts')
    await vitest.standalone()
    return { vitest, files: await vitest.globTestSpecifications() }
  },
)

async function run(path: string): Promise<HostResponse> {
  const { vitest, files } = await starting
  const isWanted = ({ moduleId }: { moduleId: string }): boolean => moduleId === resolve(path)
  const { testModules, unhandledErrors } = await vitest.runTestSpecifications(files.filter(isWanted))
  const module = testModules.find(isWanted)
  const suites = module === undefined ? [] : [module, ...module.children.allSuites()]
  return [...suites.flatMap((suite) => suite.errors()), ...unhandledErrors].map((error) =>
    String((error as Partial<Error> | undefined)?.message),
  )
}

process.on('message', (path: string) => void run(path).then((errors) => process.send!(errors)))
// If the parent is killed, nothing else would stop a test that hangs.
process.on('disconnect', () => process.kill(-process.pid, 'SIGKILL'))
