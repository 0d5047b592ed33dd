// Keeps the AWS SDK away from the machine's EC2 metadata service, which it asks when it finds no other credentials.
// Vitest loads this file before each test file, and scripts load it through command-line.ts.
//
// Many tests start a process with an environment of their own, so the variable is added to those too.
import childProcess from 'node:child_process'
import { syncBuiltinESMExports } from 'node:module'
import { promisify } from 'node:util'

const VARIABLE = { AWS_EC2_METADATA_DISABLED: 'true' }
const INSTALLED = Symbol.for('quorate.no-instance-metadata')

type Start = (...args: unknown[]) => unknown

const withVariable = (argument: unknown): unknown => {
  const { env } = Object(argument) as { readonly env?: object }
  return env ? { ...(argument as object), env: { ...env, ...VARIABLE } } : argument
}

/** Also wraps the variant that `promisify` returns, which refers to itself in the same property. */
const wrapped = (start: Start): Start => {
  const wrapper: Start = (...args) => start(...args.map(withVariable))
  const promisified = Reflect.get(start, promisify.custom) as Start | undefined
  return Object.assign(wrapper, promisified && promisified !== start && { [promisify.custom]: wrapped(promisified) })
}

Object.assign(process.env, VARIABLE)
// Test files share processes, and each evaluates this file again.
if (!(INSTALLED in childProcess)) {
  for (const name of ['exec', 'execFile', 'execFileSync', 'execSync', 'fork', 'spawn', 'spawnSync'] as const)
    Object.assign(childProcess, { [name]: wrapped(childProcess[name] as Start), [INSTALLED]: true })
  syncBuiltinESMExports()
}
