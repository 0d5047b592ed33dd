// Detects that the store has no space left to retain deletions.
import { DELETION_SHARES_VERSION } from '../../../api/cluster-version.ts'
import { note, type DoctorCheck } from '../check.ts'

/** This is enough for about 50 small keys. */
const ROOM_BYTES_MIN = 64 * 1_024

export const deletions: DoctorCheck = ({ answering, cluster }) => {
  const rooms = answering.flatMap(({ samples }) => samples?.one('quorate_deletion_room_bytes') ?? [])
  if (rooms.every((bytes) => bytes >= ROOM_BYTES_MIN)) return []
  const compact = 'quorate compact frees the space, but discards the history and all retained versions'
  const isRaised = cluster === undefined || cluster.clusterVersion >= DELETION_SHARES_VERSION
  return [
    note(
      'deletions are no longer retained',
      'the space for deleted keys is used up, so a deletion can be reverted only while it is in the full history',
      isRaised ? compact : `quorate upgrade finish doubles the space; ${compact}`,
    ),
  ]
}
