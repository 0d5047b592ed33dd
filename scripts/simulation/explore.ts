// npm run explore: explores a bounded number of states of the consensus core (test/raft/exploration).
import { spawn } from 'node:child_process'
import { env, execPath, exit, stderr } from 'node:process'
import { fileURLToPath } from 'node:url'
import { parseCommandLine } from '../command-line.ts'

const HELP = `npm run explore -- [--states 1000000]

Tries orders of events, breadth-first, on the consensus core, at a tiny scope, until it has seen this many states. Checks the invariants in each state.
`

const values = parseCommandLine(HELP, {
  options: { states: { type: 'string', default: '1000000' }, help: { type: 'boolean', default: false } },
})
if (!/^[1-9]\d{0,8}$/.test(values.states)) {
  stderr.write(`--states is a whole number from 1 to 999999999, not ${values.states}\n`)
  exit(2)
}
const root = fileURLToPath(new URL('../..', import.meta.url))
const vitest = fileURLToPath(new URL('../../node_modules/vitest/vitest.mjs', import.meta.url))
const options = `${env['NODE_OPTIONS'] ?? ''} --max-old-space-size=6000`
const child = spawn(execPath, [vitest, 'run', 'test/raft/exploration'], {
  cwd: root,
  env: { ...env, CASES: values.states, NODE_OPTIONS: options },
  stdio: 'inherit',
})
child.on('exit', (code) => exit(code ?? 1))
