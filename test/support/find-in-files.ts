// Searches the raw files of a data directory for a byte sequence.
import { readdirSync, readFileSync } from 'node:fs'
import { join, relative } from 'node:path'

/** LevelDB splits values in its logs at block boundaries, so each half of the needle counts as a match. */
export function filesWith(directory: string, needle: string): string[] {
  const halves = [needle.slice(0, needle.length / 2), needle.slice(needle.length / 2)]
  for (;;) {
    try {
      return readdirSync(directory, { recursive: true, withFileTypes: true })
        .filter((entry) => entry.isFile())
        .map(({ parentPath, name }) => join(parentPath, name))
        .filter((path) => {
          const content = readFileSync(path)
          return halves.some((half) => content.includes(half))
        })
        .map((path) => relative(directory, path))
    } catch (error) {
      // A running node removes files, and their content may have moved to files that were not listed.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
    }
  }
}
