// A real memory limit for a child process: a cgroup below that of the test process, with version 1 or 2.
import { spawn } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'

/** Returns the reason instead if this process cannot create a cgroup with a memory limit. */
export function createCgroup(limitBytes: number) {
  if (!existsSync('/proc/self/cgroup')) return 'this system has no cgroups'
  const own = readFileSync('/proc/self/cgroup', 'utf8')
  const version1 = /^\d+:memory:(.*)$/m.exec(own)?.[1]
  const parent = version1 === undefined ? /^0::(.*)$/m.exec(own)?.[1] : `/memory${version1}`
  const path = `/sys/fs/cgroup${parent}/quorate-test-${process.pid}`
  const [limit, noSwap] = version1 === undefined ? ['max', 'swap.max'] : ['limit_in_bytes', 'swappiness']
  try {
    mkdirSync(path)
    writeFileSync(`${path}/memory.${limit}`, String(limitBytes), { flag: 'r+' })
    if (existsSync(`${path}/memory.${noSwap}`)) writeFileSync(`${path}/memory.${noSwap}`, '0')
  } catch (error) {
    if (existsSync(path)) rmdirSync(path)
    return `cannot create a cgroup with a memory limit: ${error.message}`
  }
  return {
    /** The process joins before Node.js starts, because Node.js derives its heap limit from the cgroup. */
    spawn: (command: string[], options) =>
      spawn('sh', ['-c', 'echo $$ > "$0" && exec "$@"', `${path}/cgroup.procs`, ...command], options),
    remove: () => rmdirSync(path),
  }
}
