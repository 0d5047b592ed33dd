// Detects a backup directory whose drive is not mounted. Backups written to the bare mount point would fill the local
// disk and be hidden once the drive is mounted again. The check is skipped on systems that lack the files below.
import { promises as fs } from 'node:fs'
import { ArchiveError } from '../format/errors.ts'

/** The files that list the current mounts and the configured mounts. */
const SYSTEM = { mounts: '/proc/self/mountinfo', table: '/etc/fstab' }

export class MountGuard {
  readonly #directory: string
  readonly #system: typeof SYSTEM
  /** The mount point that contained the directory at the last check. */
  #mountedAt: string | undefined
  #isMarkerWritten = false

  constructor(directory: string, system = SYSTEM) {
    this.#directory = directory
    this.#system = system
  }

  /** Rejects if the directory belongs on a drive that is not mounted. */
  async check(): Promise<void> {
    const directory = await fs.realpath(this.#directory)
    const mounts = await mountsIn(this.#system.mounts)
    if (mounts.length === 0) return
    const isAbove = (point: string): boolean => point !== '/' && `${directory}/`.startsWith(`${point}/`)
    const markerPath = markerPathOf(directory)
    const expected = [
      ...(this.#mountedAt === undefined ? [] : [{ point: this.#mountedAt, source: 'it was mounted there earlier' }]),
      ...(await autoMountsIn(this.#system.table)).map((point) => ({
        point,
        source: `listed in ${this.#system.table}`,
      })),
      ...((await textOf(markerPath)) === '' ? [] : [{ point: directory, source: `see ${markerPath}` }]),
    ]
    const missing = expected.find(({ point }) => isAbove(point) && !mounts.includes(point))
    if (missing !== undefined)
      throw new ArchiveError(
        'NO_FOLDER',
        `the drive of the backup directory ${this.#directory} is not mounted at ${missing.point} (${missing.source}); mount it`,
      )
    this.#mountedAt = mounts.filter(isAbove).toSorted((a, b) => b.length - a.length)[0]
    if (this.#mountedAt === directory) await this.#writeMarker(markerPath)
  }

  /**
   * Writes a marker file next to the mount point, so that a missing drive is still detected after the node restarts or
   * loses its data. If the marker cannot be written, a restarted node can rely only on /etc/fstab.
   */
  async #writeMarker(markerPath: string): Promise<void> {
    if (this.#isMarkerWritten) return
    this.#isMarkerWritten = true
    const text =
      'Quorate stores backups on the drive mounted next to this file. While this file exists, it does not use that directory unless a drive is mounted. ' +
      'Delete this file if the directory should no longer be a mount point.\n'
    await fs.writeFile(markerPath, text, { flag: 'wx', mode: 0o644 }).catch(() => {})
  }
}

const markerPathOf = (directory: string): string => `${directory}.quorate-drive`

/** Returns an empty string if the file cannot be read. */
const textOf = (file: string): Promise<string> => fs.readFile(file, 'utf8').catch(() => '')

const mountsIn = async (file: string): Promise<string[]> =>
  rowsOf(await textOf(file)).flatMap(([, , , , point]) => (point === undefined ? [] : [unescapePath(point)]))

/** Returns the mount points in an fstab file, except those marked `noauto`. */
const autoMountsIn = async (file: string): Promise<string[]> =>
  rowsOf(await textOf(file)).flatMap(([device, point, , options = '']) =>
    device === undefined || device.startsWith('#') || point === undefined || options.split(',').includes('noauto')
      ? []
      : [unescapePath(point).replace(/(?<=.)\/$/, '')],
  )

const rowsOf = (text: string): string[][] => text.split('\n').map((line) => line.trim().split(/\s+/).filter(Boolean))

/** Decodes octal escapes, such as \040 for a space. */
const unescapePath = (point: string): string =>
  point.replaceAll(/\\([0-7]{3})/g, (_, octal: string) => String.fromCodePoint(Number.parseInt(octal, 8)))
