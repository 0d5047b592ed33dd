// Gives a test its own AWS variables and home directory, so that it never uses the credentials of the machine.
import { onTestFinished, vi } from 'vitest'
import { temporaryDirectory } from './test-source.ts'

export function stubAwsEnvironment(variables: Readonly<Record<string, string | undefined>>): void {
  onTestFinished(() => void vi.unstubAllEnvs())
  const inherited = Object.keys(process.env).filter((name) => /^AWS_(?!EC2_METADATA_DISABLED$)/.test(name))
  for (const name of inherited) vi.stubEnv(name, undefined)
  const home = temporaryDirectory()
  for (const [name, value] of Object.entries({ HOME: home, USERPROFILE: home, ...variables })) vi.stubEnv(name, value)
}
