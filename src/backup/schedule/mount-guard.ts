// Detects a backup directory whose drive is not mounted. Backups written to the bare mount point would fill the local
// disk and be hidden once the drive is mounted again. The check is skipped on systems without a Linux mount table.
//
// A bare mount point looks like any local directory. It is recognized only if the system is configured to mount a drive
// there, or if a drive was seen there before.
import { promises as fs } from 'node:fs'
import { ArchiveError } from '../format/errors.ts'
import {
  configuredMounts,
  isWithin,
  mountsAbove,
  SYSTEM_FILES,
  textOf,
  type MountFiles,
} from '../../platform/mount-tables.ts'

const MARKER_TEXT =
  'Quorate stores backups on the drive mounted next to this file. While this file exists, it does not use that directory unless a drive is mounted. ' +
  'Delete this file if the directory should no longer be a mount point.\n'

interface ExpectedMount {
  readonly point: string
  /** Why a drive is expected there. */
  readonly source: string
  readonly subvolume?: string | undefined
}

export class MountGuard {
  readonly #directory: string
  readonly #system: MountFiles
  readonly #driveFile: string | undefined
  /** The mount point that contained the directory at the last check. */
  #mountedAt: string | undefined
  #isMarkerWritten = false

  /** @param driveFile A file in the node's data directory, in which the mount point is remembered. */
  constructor(directory: string, driveFile?: string, system = SYSTEM_FILES) {
    this.#directory = directory
    this.#driveFile = driveFile
    this.#system = system
  }

  /** Rejects if the directory belongs on a drive that is not mounted. */
  async check(): Promise<void> {
    const directory = await fs.realpath(this.#directory)
    const mounts = await mountsAbove(directory, this.#system)
    if (mounts.length === 0) return
    const isMounted = ({ point, subvolume }: ExpectedMount): boolean =>
      mounts.some((mount) => mount.point === point && (mount.isDrive || mount.root === subvolume))
    const remembered = this.#driveFile === undefined ? '' : (await textOf(this.#driveFile)).replace(/\n$/, '')
    const missing = (await this.#expectedMounts(directory, remembered)).find(
      (mount) => mount.point !== '/' && isWithin(directory, mount.point) && !isMounted(mount),
    )
    if (missing !== undefined)
      throw new ArchiveError(
        'NO_FOLDER',
        `the drive of the backup directory ${this.#directory} is not mounted at ${missing.point} (${missing.source}); mount it`,
      )
    this.#mountedAt = mounts.findLast(({ isDrive }) => isDrive)?.point
    if (this.#mountedAt === directory) await this.#writeMarker(directory)
    if (this.#mountedAt !== undefined && this.#mountedAt !== remembered) await this.#remember(this.#mountedAt)
  }

  async #expectedMounts(directory: string, remembered: string): Promise<ExpectedMount[]> {
    const configured = await configuredMounts(this.#directory, this.#system)
    const expected: ExpectedMount[] = configured.map(({ point, file, subvolume }) => ({
      point,
      subvolume,
      source: `listed in ${file}`,
    }))
    if (remembered !== '') expected.push({ point: remembered, source: seenEarlier(this.#driveFile) })
    const marker = markerPathOf(directory)
    if ((await textOf(marker)) !== '') expected.push({ point: directory, source: seenEarlier(marker) })
    if (this.#mountedAt !== undefined) expected.push({ point: this.#mountedAt, source: seenEarlier(undefined) })
    return expected
  }

  /** The marker outlasts the loss of the data directory. Under systemd, its directory is usually read-only. */
  async #writeMarker(directory: string): Promise<void> {
    if (this.#isMarkerWritten) return
    this.#isMarkerWritten = true
    await fs.writeFile(markerPathOf(directory), MARKER_TEXT, { flag: 'wx', mode: 0o644 }).catch(() => {})
  }

  /** A full data disk must not stop the backups, so a failed write is left to the next check. */
  async #remember(point: string): Promise<void> {
    // A drive that holds the data directory too cannot be missing.
    if (this.#driveFile === undefined || isWithin(this.#driveFile, point)) return
    await fs.writeFile(this.#driveFile, `${point}\n`).catch(() => {})
  }
}

const seenEarlier = (file: string | undefined): string =>
  `it was mounted there earlier${file === undefined ? '' : `; if that is no longer intended, delete ${file}`}`

const markerPathOf = (directory: string): string => `${directory}.quorate-drive`
