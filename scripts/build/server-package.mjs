// Adds exactly the locked dependencies to a copy of the package, so that it installs on Linux without a registry.
import { execSync } from 'node:child_process'
import { copyFileSync, cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const PROCESSORS = ['x64', 'arm64']

export function addLockedDependencies(directory, staging) {
  // npm installs the native code of only one platform at a time.
  for (const cpu of PROCESSORS) {
    const installation = join(staging, cpu)
    mkdirSync(installation)
    for (const name of ['package.json', 'package-lock.json']) copyFileSync(name, join(installation, name))
    const flags = '--omit=dev --ignore-scripts --no-bin-links --no-audit --no-fund --prefer-offline'
    execSync(`npm ci ${flags} --os=linux --libc=glibc --cpu=${cpu}`, { cwd: installation })
    cpSync(join(installation, 'node_modules'), join(directory, 'node_modules'), { recursive: true, force: false })
  }
  const path = join(directory, 'package.json')
  // npm would ask its registry for this package's own peer.
  const { peerDependencies: _peers, devDependencies: _tools, ...own } = JSON.parse(readFileSync(path, 'utf8'))
  // It does not bundle the peers of dependencies either, unless they are dependencies too.
  for (const [place, { peer, dev, version }] of Object.entries(JSON.parse(readFileSync('package-lock.json')).packages))
    if (peer && !dev) own.dependencies[place.replace('node_modules/', '')] = version
  const bundleDependencies = Object.keys({ ...own.dependencies, ...own.optionalDependencies })
  writeFileSync(path, `${JSON.stringify({ ...own, private: true, os: ['linux'], bundleDependencies }, undefined, 2)}\n`)
}
