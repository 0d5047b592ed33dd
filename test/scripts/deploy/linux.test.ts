// Checks the systemd unit and the logrotate configuration with the programs that read them.
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { AuditFile } from '../../../src/server/observability/audit-file.ts'
import { programFor } from '../../support/programs.ts'

/** Copies a file of scripts/deploy into a new directory. `edit` adapts the paths in it. */
function copy(name, edit) {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-deploy-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const path = join(directory, name)
  writeFileSync(path, edit(readFileSync(`scripts/deploy/${name}`, 'utf8'), directory), { mode: 0o644 })
  return { directory, path }
}

it('systemd accepts the unit without a warning', (context) => {
  const program = programFor(context, 'systemd-analyze')
  const { path } = copy('quorate.service', (text) => text.replace(/(?<=ExecStart=)\S+/, process.execPath))
  const { status, stderr } = spawnSync(program, ['verify', path], { encoding: 'utf8' })
  // The output can also have warnings about the machine's own units.
  expect(stderr).not.toContain('quorate')
  expect(status).toBe(0)
})

it('the audit trail continues in a new file after logrotate', async (context) => {
  const program = programFor(context, 'logrotate')
  const { directory, path } = copy('logrotate.conf', (text, logs) => text.replaceAll('/var/log/quorate', logs))
  const read = (name) => readFileSync(join(directory, name), 'utf8')
  const file = new AuditFile(join(directory, 'audit.log'), { error: (_, message) => expect.fail(message) })
  file.write({ op: 'before' })
  await expect.poll(() => read('audit.log')).toContain('before')
  const rotation = spawnSync(program, ['--force', '--state', join(directory, 'state'), path], { encoding: 'utf8' })
  expect(rotation).toMatchObject({ status: 0, stderr: '' })
  file.write({ op: 'after' })
  await file.close()
  const trails = readdirSync(directory).filter((name) => name.startsWith('audit.log'))
  expect(trails.toSorted().map((name) => JSON.parse(read(name)).op)).toEqual(['after', 'before'])
})
