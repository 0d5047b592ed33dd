// A transform that turns private fields into ordinary ones (`#term` becomes `$term`), so that the exploration can copy
// and compare whole states. No field can be missed, and src needs no test hooks.
import type { Plugin } from 'vitest/config'

export const openPrivates = (...folders: readonly string[]): Plugin => ({
  // The name is a part of the key under which vitest caches a transformed module.
  name: `open-privates ${folders.join(' ')}`,
  enforce: 'pre',
  transform(code, id) {
    if (!folders.some((folder) => id.includes(folder))) return undefined
    return { code: code.replaceAll(/(?<![\w{`#])#(?=[a-z]\w*)/gi, '$'), map: null }
  },
})
