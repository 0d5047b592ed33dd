// The commands that add a machine to a cluster whose files `quorate init` has written.
import { existsSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { VERSION } from '../../version.ts'
import { PLAN_FILE } from './cluster-plan.ts'

export interface JoiningMachine {
  readonly name: string
  /** The client address, as host:port. */
  readonly address: string
  readonly zone: string | undefined
  /** The name of the member that it replaces, if any. */
  readonly lostName: string | undefined
}

/** Returns undefined unless `ca`, the value of --ca, is in a directory of `quorate init`, as with quorate.env. */
export function joinSteps(
  ca: string | undefined,
  { name, address, zone, lostName = name }: JoiningMachine,
): string[][] | undefined {
  if (ca === undefined || basename(ca) !== 'ca.pem') return undefined
  const directory = resolve(dirname(ca))
  if (!existsSync(join(directory, PLAN_FILE))) return undefined
  const flags = [...(zone === undefined ? [] : ['--zones', zone]), ...(lostName === name ? [] : ['--remove', lostName])]
  const login = `root@${address.replace(/:\d+$/, '')}`
  const tarball = `quorate-server-${VERSION}.tgz`
  return [
    ['quorate', 'init', directory, '--join', `${name}=${address.replace(/:7700$/, '')}`, ...flags],
    ['scp', '-r', join(directory, name), tarball, `${login}:`],
    // Only scp needs the brackets of an IPv6 address.
    ['ssh', login.replaceAll(/[[\]]/g, ''), 'sh', `${name}/install.sh`, tarball],
  ]
}
