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
  const system = { mounts: join(root, 'mountinfo'), table: join(root, 'fstab') }
  const escaped = folder.replaceAll(' ', String.raw`\040`)
  const mount = (isMounted) =>
    writeFileSync(
      system.mounts,
      `22 1 8:1 / / rw - ext4 /dev/sda1 rw\n${isMounted ? `36 22 0:42 / ${escaped} rw shared:1 - nfs4 server:/a rw\n` : ''}`,
    )
  mount(false)
  writeFileSync(system.table, '# what is mounted at the start\n')
  const table = (options) => writeFileSync(system.table, `server:/a ${escaped}/ nfs4 ${options} 0 0\n`)
  return { folder, system, mount, table }
}

const unmounted = { code: 'NO_FOLDER', message: expect.stringContaining('is not mounted at') }

it('detects an unmounted drive that is listed in fstab', async () => {
  const { folder, system, mount, table } = machine()
  const below = new MountGuard(join(folder, 'quorate'), system)
  await below.check()
  table('defaults')
  await expect(below.check()).rejects.toMatchObject(unmounted)
  await expect(new MountGuard(folder, system).check()).rejects.toMatchObject(unmounted)
  mount(true)
  await below.check()
  mount(false)
  table('ro,noauto')
  await new MountGuard(folder, system).check()
})

it('detects an unmounted drive that was mounted earlier, even after a restart', async () => {
  const { folder, system, mount } = machine()
  const link = `${folder}.link`
  symlinkSync(folder, link)
  const drives = [new MountGuard(join(folder, 'quorate'), system), new MountGuard(link, system)]
  mount(true)
  for (const drive of drives) await drive.check()
  mount(false)
  for (const drive of [...drives, new MountGuard(folder, system)])
    await expect(drive.check()).rejects.toMatchObject(unmounted)
  expect(existsSync(`${folder}/quorate.quorate-drive`)).toBe(false)
  rmSync(`${folder}.quorate-drive`)
  await new MountGuard(folder, system).check()
})

it('assumes that the drive is mounted if the system has no mount table', async () => {
  const { folder, system, table } = machine()
  rmSync(system.mounts)
  table('defaults')
  await new MountGuard(folder, system).check()
})
