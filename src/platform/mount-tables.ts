// Reads which drives a Linux system has mounted, and which it is configured to mount.
import { promises as fs } from 'node:fs'
import { isAbsolute, join, relative, resolve } from 'node:path'

export interface MountFiles {
  readonly mounts: string
  readonly table: string
  /** The directory in which systemd units are enabled. */
  readonly units: string
}

export const SYSTEM_FILES: MountFiles = {
  mounts: '/proc/self/mountinfo',
  table: '/etc/fstab',
  units: '/etc/systemd/system',
}

interface MountRow {
  readonly id: string
  readonly parent: string
  readonly device: string
  /** The directory of the device that is mounted. */
  readonly root: string
  readonly point: string
}

export interface VisibleMount extends Pick<MountRow, 'point' | 'root'> {
  /**
   * False if it shows the same directory as the bare mount point would. systemd creates such a bind mount for
   * `ReadWritePaths=`, whether or not a drive is mounted there.
   */
  readonly isDrive: boolean
}

export interface ConfiguredMount {
  readonly point: string
  /** The file that configures it. */
  readonly file: string
  /** A Btrfs subvolume can be mounted where it is located anyway, which looks like a bind mount onto itself. */
  readonly subvolume?: string | undefined
}

/** Its paths may contain symbolic links. */
interface ListedMount extends ConfiguredMount {
  readonly device?: string
}

export const isWithin = (path: string, directory: string): boolean =>
  directory === '/' || `${path}/`.startsWith(`${directory}/`)

/** Returns the mounts that a lookup of `path` crosses, outermost first. Empty if the system has no mount table. */
export async function mountsAbove(path: string, system: MountFiles): Promise<VisibleMount[]> {
  const rows = await mountRows(system)
  // Of two mounts with the same parent, the one with the shorter path hides the other.
  const above = rows.filter(({ point }) => isWithin(path, point)).toSorted((a, b) => a.point.length - b.point.length)
  const ids = new Set(rows.map(({ id }) => id))
  const crossed: MountRow[] = []
  let next = above.find(({ id, parent }) => parent === id || !ids.has(parent))
  while (next !== undefined) {
    if (crossed.at(-1)?.point === next.point) crossed.pop()
    crossed.push(next)
    const { id } = next
    next = above.find(({ parent, point }) => parent === id && point !== '/')
  }
  return crossed.map((mount, at) => ({
    point: mount.point,
    root: mount.root,
    isDrive: mount.point !== '/' && !isSelfBind(mount, crossed[at - 1]),
  }))
}

const mountRows = async ({ mounts }: MountFiles): Promise<MountRow[]> =>
  rowsOf(await textOf(mounts)).flatMap(([id = '', parent = '', device = '', root = '', point]) =>
    point === undefined ? [] : [{ id, parent, device, root: unescapePath(root), point: unescapePath(point) }],
  )

const isSelfBind = ({ device, root, point }: MountRow, outer: MountRow | undefined): boolean =>
  device === outer?.device && root === join(outer.root, relative(outer.point, point))

/**
 * Returns the mounts that the system sets up when it boots. Like `mount`, it follows symbolic links in their paths, but
 * only on the drives that a lookup of `directory` enters. Any other drive could hang, or be mounted on demand.
 */
export async function configuredMounts(directory: string, system: MountFiles): Promise<ConfiguredMount[]> {
  const entered = new Set<string>()
  await followLinks(resolve(directory), (path) => {
    entered.add(path)
    return true
  })
  const points = new Set((await mountRows(system)).map(({ point }) => point))
  const mayEnter = (path: string): boolean => entered.has(path) || !points.has(path)
  const listed: ListedMount[] = [...(await tableMounts(system.table)), ...(await unitMounts(system.units))]
  const found: ConfiguredMount[] = []
  for (const { device, ...mount } of listed) {
    const point = await followLinks(mount.point, mayEnter)
    const isBoundOntoItself = device?.startsWith('/') === true && (await followLinks(device, mayEnter)) === point
    if (!isBoundOntoItself) found.push({ ...mount, point })
  }
  return found
}

/** Linux follows no more links in one lookup. */
const LINKS_MAX = 40

/** Like `realpath`, but the path need not exist, and the part below a directory that may not be entered is kept. */
async function followLinks(path: string, mayEnter: (path: string) => boolean): Promise<string> {
  const names = path.split('/')
  let resolved = '/'
  for (let links = 0; names.length > 0 && links <= LINKS_MAX;) {
    const next = join(resolved, names.shift()!)
    if (!mayEnter(next)) return join(next, ...names)
    const target = await fs.readlink(next).catch(() => undefined)
    if (target === undefined) resolved = next
    else {
      links++
      names.unshift(...target.split('/'))
      if (isAbsolute(target)) resolved = '/'
    }
  }
  return join(resolved, ...names)
}

async function tableMounts(file: string): Promise<ListedMount[]> {
  return rowsOf(await textOf(file)).flatMap(([device = '#', point, , list = '']) => {
    const options = list.split(',')
    if (device.startsWith('#') || point?.startsWith('/') !== true || options.includes('noauto')) return []
    const subvolume = options.find((option) => option.startsWith('subvol='))?.replace(/^subvol=\/?/, '/')
    return [
      {
        device: unescapePath(device),
        point: unescapePath(point),
        file,
        subvolume: subvolume && unescapePath(subvolume),
      },
    ]
  })
}

/** An enabled mount unit has a link in a directory such as multi-user.target.wants. Its name encodes its path. */
async function unitMounts(units: string): Promise<ConfiguredMount[]> {
  const found: ConfiguredMount[] = []
  for (const directory of (await namesIn(units)).filter((name) => /\.(wants|requires)$/.test(name)))
    for (const name of await namesIn(join(units, directory))) {
      const [, path] = /^(.+)\.(?:auto)?mount$/.exec(name) ?? []
      if (path !== undefined) found.push({ point: unitPath(path), file: join(units, directory, name) })
    }
  return found
}

function unitPath(name: string): string {
  const bytes = name
    .replaceAll('-', '/')
    .replaceAll(/\\x([0-9a-f]{2})/g, (_, hex: string) => String.fromCodePoint(Number.parseInt(hex, 16)))
  return join('/', Buffer.from(bytes, 'latin1').toString())
}

/** Returns an empty string if the file cannot be read. */
export const textOf = (file: string): Promise<string> => fs.readFile(file, 'utf8').catch(() => '')

const namesIn = (directory: string): Promise<string[]> => fs.readdir(directory).catch(() => [])

const rowsOf = (text: string): string[][] => text.split('\n').map((line) => line.trim().split(/\s+/).filter(Boolean))

/** Decodes octal escapes, such as \040 for a space. */
const unescapePath = (point: string): string =>
  point.replaceAll(/\\([0-7]{3})/g, (_, octal: string) => String.fromCodePoint(Number.parseInt(octal, 8)))
