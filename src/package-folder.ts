// Locates the package root, for files that are read at run time, such as package.json and the web UI in dist/ui.
import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

/**
 * The directory that contains package.json. It is searched for, because this code runs from `src` and from various
 * depths in `dist`.
 */
export const PACKAGE_FOLDER = packageAround(dirname(fileURLToPath(import.meta.url)))

function packageAround(folder: string): string {
  if (existsSync(join(folder, 'package.json'))) return folder
  const parent = dirname(folder)
  if (parent === folder) throw new Error(`There is no package.json above ${import.meta.url}.`)
  return packageAround(parent)
}
