// The command loop of a load generator that generator-process.ts controls.
import process, { stderr, stdin, stdout } from 'node:process'
import { createInterface } from 'node:readline'

/** Runs commands until the standard input closes, and then exits. Any error exits with 1. */
export async function serveCommands<Name extends string>(
  commands: Readonly<Record<Name, (argument: never) => unknown>>,
): Promise<never> {
  process.on('uncaughtException', (error) => {
    stderr.write(`${String(error)}\n`)
    process.exit(1)
  })
  for await (const line of createInterface({ input: stdin })) {
    const { name, argument } = JSON.parse(line) as { readonly name: Name; readonly argument: never }
    stdout.write(`${JSON.stringify((await commands[name](argument)) ?? null)}\n`)
  }
  process.exit(0)
}

/** Milliseconds on the kernel's monotonic clock, which all processes share. */
export const monotonicMs = (): number => Number(process.hrtime.bigint()) / 1e6
