// Tests the detection of unmounted backup drives, using fake mount tables.
import { existsSync, mkdirSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { MountGuard } from '../../../src/backup/schedule/mount-guard.ts'
import { temporaryDirectory } from './test-source.ts'

function machine() {
  const root = realpathSync(temporaryDirectory())
  const folder = join(root, 'my nas')
  mkdirSync(join(folder, 'quorate'), { recursive: true })
  const system = { mounts: join(root, 'mountinfo'), table: join(root, 'fstab'), units: join(root, 'units') }
  const escaped = folder.replaceAll(' ', String.raw`\040`)
  /** Each mount is `ID PARENT DEVICE ROOT POINT`, in which @ stands for the folder, and ^ for its parent. */
  const mounts = (...rows) =>
    writeFileSync(
      system.mounts,
      ['22 1 8:1 / /', ...rows]
        .map((row) => `${row.replaceAll('@', escaped).replaceAll('^', root)} rw - ext4 none rw\n`)
        .join(''),
    )
  const mount = (isMounted) => mounts(...(isMounted ? ['36 22 0:42 / @'] : []))
  mount(false)
  writeFileSync(system.table, '# what is mounted at the start\n')
  const table = (options) => writeFileSync(system.table, `server:/a ${escaped}/ nfs4 ${options} 0 0\n`)
  return { root, folder, escaped, system, mount, mounts, table }
}

const unmounted = { code: 'NO_FOLDER', message: expect.stringContaining('is not mounted at') }

it('detects an unmounted drive that is listed in fstab', async () => {
  const { folder, system, mount, table } = machine()
  const below = new MountGuard(join(folder, 'quorate'), undefined, system)
  await below.check()
  table('defaults')
  await expect(below.check()).rejects.toMatchObject(unmounted)
  await expect(new MountGuard(folder, undefined, system).check()).rejects.toMatchObject(unmounted)
  mount(true)
  await below.check()
  mount(false)
  table('ro,noauto')
  await new MountGuard(folder, undefined, system).check()
})

it('detects an unmounted drive that was mounted earlier, even after a restart', async () => {
  const { folder, system, mount } = machine()
  const link = `${folder}.link`
  symlinkSync(folder, link)
  const drives = [new MountGuard(join(folder, 'quorate'), undefined, system), new MountGuard(link, undefined, system)]
  mount(true)
  for (const drive of drives) await drive.check()
  mount(false)
  for (const drive of [...drives, new MountGuard(folder, undefined, system)])
    await expect(drive.check()).rejects.toMatchObject(unmounted)
  expect(existsSync(`${folder}/quorate.quorate-drive`)).toBe(false)
  rmSync(`${folder}.quorate-drive`)
  await new MountGuard(folder, undefined, system).check()
})

it.each([
  ['a link to the mount point', 'link', { link: 'my nas' }],
  ['a link above the mount point', 'mnt/my nas', { mnt: '.' }],
  ['a chain of relative and absolute links', 'a/my nas/', { a: 'b/..', b: '^/my nas' }],
])('follows %s in fstab and in units', async (_, listed, links) => {
  const { root, folder, system, mount } = machine()
  for (const [name, target] of Object.entries(links)) symlinkSync(target.replace('^', root), join(root, name))
  const point = `${root}/${listed}`
  const check = (directory) => new MountGuard(join(directory, 'quorate'), undefined, system).check()
  const expectGuarded = async () => {
    for (const directory of [point, folder]) {
      mount(false)
      await expect(check(directory)).rejects.toMatchObject(unmounted)
      mount(true)
      await check(directory)
    }
  }
  writeFileSync(system.table, `server:/a ${point.replaceAll(' ', String.raw`\040`)} nfs4 defaults 0 0\n`)
  await expectGuarded()
  rmSync(system.table)
  const unit = join(point, '.')
    .slice(1)
    .replaceAll('-', String.raw`\x2d`)
    .replaceAll('/', '-')
  mkdirSync(join(system.units, 'remote-fs.target.wants'), { recursive: true })
  writeFileSync(join(system.units, 'remote-fs.target.wants', `${unit}.mount`), '')
  await expectGuarded()
})

it('accepts a directory that fstab binds onto itself through a link', async () => {
  const { root, folder, escaped, system, mounts } = machine()
  symlinkSync(folder, join(root, 'link'))
  mounts('30 22 8:1 @ @')
  writeFileSync(system.table, `${escaped} ${root}/link none bind\n`)
  await expect(new MountGuard(folder, undefined, system).check()).resolves.toBeUndefined()
})

it('reads links only on the drives that lead to the directory, and survives a loop', async () => {
  const { root, folder, system, mounts } = machine()
  mkdirSync(join(root, 'other'))
  symlinkSync(folder, join(root, 'other/nas'))
  symlinkSync('loop', join(root, 'loop'))
  mounts('30 22 0:50 / ^/other')
  writeFileSync(system.table, `a:/a ${root}/other/nas nfs4 defaults\nb:/b ${root}/loop nfs4 defaults\n`)
  await new MountGuard(folder, undefined, system).check()
  await expect(new MountGuard(join(root, 'other/nas'), undefined, system).check()).rejects.toMatchObject(unmounted)
})

it('assumes that the drive is mounted if the system has no mount table', async () => {
  const { folder, system, table } = machine()
  rmSync(system.mounts)
  table('defaults')
  await new MountGuard(folder, undefined, system).check()
})

it.each([
  ['the bare mount point, bound onto itself', false, ['30 22 8:1 @ @']],
  ['the bare mount point in a bound directory', false, ['30 22 8:1 ^ ^', '31 30 8:1 @ @']],
  ['a drive that a bind mount hides', false, ['30 22 0:42 / @', '31 22 8:1 ^ ^']],
  ['a drive, bound onto itself', true, ['30 22 0:42 / @', '31 30 0:42 / @']],
  ['a drive in a bound directory', true, ['30 22 0:42 / @', '31 22 8:1 ^ ^', '32 31 0:42 / @']],
  ['a drive that was mounted after the bind mount', true, ['30 31 8:1 @ @', '31 22 0:42 / @', '32 30 0:42 / @']],
  ['another directory of the same disk', true, ['30 22 8:1 /data/backups @']],
])('%s counts as mounted: %s', async (_, isMounted, rows) => {
  const { folder, system, mounts, table } = machine()
  table('defaults,nofail')
  mounts(...rows)
  const checked = new MountGuard(folder, undefined, system).check()
  await (isMounted ? expect(checked).resolves.toBeUndefined() : expect(checked).rejects.toMatchObject(unmounted))
})

it('accepts a local directory that is bound onto itself, by systemd or by fstab', async () => {
  const { root, folder, escaped, system, mount, mounts } = machine()
  const driveFile = join(root, 'backup-drive')
  mounts('30 22 8:1 @ @')
  for (const row of ['', `${escaped} ${escaped} none bind`, `/dev/sda1 ${escaped} btrfs subvol=${escaped.slice(1)}`]) {
    writeFileSync(system.table, row)
    await new MountGuard(folder, driveFile, system).check()
  }
  writeFileSync(system.table, '')
  mount(false)
  await new MountGuard(folder, driveFile, system).check()
})

it('remembers the drive in the data directory, also for a directory below the mount point', async () => {
  const { root, folder, system, mount, mounts } = machine()
  const driveFile = join(root, 'backup-drive')
  const check = () => new MountGuard(join(folder, 'quorate'), driveFile, system).check()
  mount(true)
  await check()
  mounts('30 22 8:1 @ @')
  await expect(check()).rejects.toThrow(`delete ${driveFile}`)
  rmSync(driveFile)
  await check()
})

it('detects an unmounted drive that has an enabled mount unit', async () => {
  const { folder, system, mount } = machine()
  const unit = folder
    .slice(1)
    .replaceAll('-', String.raw`\x2d`)
    .replaceAll(' ', String.raw`\x20`)
    .replaceAll('/', '-')
  mkdirSync(join(system.units, 'remote-fs.target.wants'), { recursive: true })
  writeFileSync(join(system.units, `${unit}.mount`), '')
  await new MountGuard(folder, undefined, system).check()
  writeFileSync(join(system.units, 'remote-fs.target.wants', `${unit}.mount`), '')
  await expect(new MountGuard(folder, undefined, system).check()).rejects.toMatchObject(unmounted)
  mount(true)
  await new MountGuard(folder, undefined, system).check()
})
