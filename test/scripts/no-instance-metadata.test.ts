// Tests that no process of a test run can ask the EC2 metadata service. It only prints the variable that forbids it.
import { exec, execFile, execFileSync, execSync, spawn, spawnSync } from 'node:child_process'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'

const NODE = process.execPath
const ARGS = ['-p', 'process.env.AWS_EC2_METADATA_DISABLED']
const COMMAND = `"${NODE}" ${ARGS.join(' ')}`

test.each([[undefined], [{}], [{ AWS_EC2_METADATA_DISABLED: '' }]])(
  'a child with the environment %j has the variable',
  async (env) => {
    const options = { env, encoding: 'utf8' }
    const outputs = [
      await text(spawn(NODE, ARGS, options).stdout),
      (await promisify(execFile)(NODE, ARGS, options)).stdout,
      (await promisify(exec)(COMMAND, options)).stdout,
      spawnSync(NODE, ARGS, options).stdout,
      execFileSync(NODE, ARGS, options),
      execSync(COMMAND, options),
    ]
    expect(outputs.map((output) => output.trim())).toEqual(outputs.map(() => 'true'))
  },
)
