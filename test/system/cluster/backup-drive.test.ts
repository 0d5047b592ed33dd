// Unmounts the backup drive of a real node, which has the mounts that systemd creates for ReadWritePaths=.
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readdirSync, realpathSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { temporaryDirectory } from '../../backup/schedule/test-source.ts'
import { BIN, RealCluster, until } from '../../support/real-cluster.ts'
import { skipUnlessPermitted } from '../../support/programs.ts'

const NAMESPACES = ['--map-root-user', '--mount']
/**
 * Like systemd, this binds the directory onto itself unless it is a mount point. Its parent is read-only, as with
 * ProtectSystem=strict, so the node cannot leave a marker.
 */
const SANDBOX =
  'mount --rbind "$1" "$1" && { mountpoint -q "$2" || mount --rbind "$2" "$2"; } && mount -o remount,bind,ro "$1" && shift 2 && exec "$@"'

// Private mounts need `unshare` and `nsenter`, which only Linux has.
it('a node never backs up to the bare mount point, and starts without the drive', async (context) => {
  skipUnlessPermitted(context, 'unshare', ...NAMESPACES, 'mount', '-t', 'tmpfs', 'none', '/mnt')
  const parent = realpathSync(temporaryDirectory())
  const drive = join(parent, 'nas')
  mkdirSync(drive)
  const host = spawn('unshare', [...NAMESPACES, 'sh', '-c', 'mount --make-rshared / && echo && exec cat'])
  onTestFinished(() => void host.kill())
  await once(host.stdout, 'data')
  const enter = ['--target', `${host.pid}`, '--user', '--mount', '--preserve-credentials']
  const onHost = (...command) => execFileSync('nsenter', [...enter, ...command])
  const cluster = await RealCluster.create({ nodes: 1, flags: ['--backup-to', drive, '--backup-log-every', '1s'] })
  onTestFinished(() => cluster.close())
  const [node] = cluster.nodes

  async function serveUntil(message) {
    const sandbox = ['unshare', '--mount', '--propagation', 'slave', 'sh', '-c', SANDBOX, '-', parent, drive]
    const child = spawn('nsenter', [...enter, ...sandbox, process.execPath, BIN, 'serve', ...node.args])
    const exited = once(child, 'exit')
    const stop = () => (child.kill('SIGKILL'), exited)
    onTestFinished(async () => void (await stop()))
    let output = ''
    child.stderr.on('data', (text) => (output += text))
    const logged = (text) =>
      until(
        () => `the node logs "${text}": ${output}`,
        () => output.includes(text),
      )
    await logged(message)
    return { logged, stop }
  }

  onHost('mount', '-t', 'tmpfs', 'none', drive)
  const first = await serveUntil('a base backup was written and verified')
  onHost('umount', '--lazy', drive)
  await first.logged(`is not mounted at ${drive}`)
  await first.stop()

  await serveUntil(`is not mounted at ${drive}`)
  await until('the node serves writes', async () => (await node.http('PUT', '/v1/kv/a', 'b')).status < 300)
  expect(readdirSync(parent, { recursive: true })).toEqual(['nas'])
  const metrics = (await node.http('GET', '/metrics')).text
  expect(metrics).toMatch(/^quorate_backup_last_success_timestamp_seconds 0$/m)
  await until('the failure is exported', async () =>
    /^quorate_backup_failing 1$/m.test((await node.http('GET', '/metrics')).text),
  )
})
