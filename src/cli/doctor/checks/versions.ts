// Detects unfinished upgrades.
import { releasesOf } from '../../shared/releases.ts'
import { note, type DoctorCheck } from '../check.ts'

export const versions: DoctorCheck = ({ cluster }) => {
  if (cluster === undefined) return []
  const { members: all, clusterVersion } = cluster
  const releases = releasesOf(all)
  // An unreachable member counts as 0, because the upgrade cannot be finished without it.
  const supported = Math.min(...all.map(({ supports }) => supports ?? 0))
  if (releases.length > 1)
    return [
      note(
        `the members run ${releases.join(' and ')}`,
        'diverged states are not repaired automatically while releases differ',
        'upgrade the remaining members: quorate upgrade status',
      ),
    ]
  if (supported <= clusterVersion) return []
  return [
    note(
      'the upgrade is not finished',
      'the features of the new release are rejected until it is finished',
      'quorate upgrade finish',
    ),
  ]
}
