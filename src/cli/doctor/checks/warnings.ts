// Quotes the warnings in the members' logs, unless another check explains them.
import type { MemberWarning } from '../../../api/json/diagnostics.ts'
import { shortDuration } from '../../shared/units.ts'
import { everyMemberOf, note, type DoctorCheck } from '../check.ts'
import { backups } from './backups.ts'
import { certificates } from './certificates.ts'
import { fullOrSlowDisks } from './disks.ts'
import { divergence } from './divergence.ts'
import { faults } from './faults.ts'
import { slowness } from './slowness.ts'

const CHECKS_BY_TOPIC: Readonly<Record<string, DoctorCheck>> = {
  certificate: certificates,
  'disk-space': fullOrSlowDisks,
  divergence,
  fault: faults,
  'backup-conflict': backups,
  slowness: (view) => [...slowness(view), ...fullOrSlowDisks(view)],
}

export const warnings: DoctorCheck = (view) => {
  const isExplained = ({ topic }: MemberWarning): boolean =>
    topic !== undefined && (CHECKS_BY_TOPIC[topic]?.(view).length ?? 0) > 0
  const all = everyMemberOf(view.answering)
    .flatMap(({ name, warnings: logged = [] }) => logged.map((warning) => ({ ...warning, name })))
    .filter((warning) => !isExplained(warning))
  // Members with the same settings log the same text. Without the admin permission, there is no text.
  return [...new Set(all.map(({ text }) => text))].map((text) => {
    const same = all.filter((warning) => warning.text === text)
    const names = [...new Set(same.map(({ name }) => name))].sort().join(', ')
    const age = `${shortDuration(Math.min(...same.map(({ ageMs }) => ageMs)))} ago`
    if (text === undefined)
      return note(
        `${names} logged warnings, the latest ${age}`,
        'their text needs the admin permission',
        `read the log of ${names}, or run this command with an administrator's token`,
      )
    const count = Math.max(...same.map((warning) => warning.count))
    const when = count > 1 ? `${count} times, last ${age}` : same[0]!.startup ? `at startup, ${age}` : age
    const remedy = `if it still applies, remove the cause; the log of ${names} has the context`
    return note(`${names} logged a warning ${when}`, text.replaceAll(/\s+/g, ' '), remedy)
  })
}
