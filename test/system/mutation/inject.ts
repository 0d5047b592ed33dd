// Injects the mutation named by QUORATE_MUTATION while the sources are loaded, so src needs no switches. A patch that
// no longer applies throws, so a mutation cannot become obsolete unnoticed.
import { env } from 'node:process'
import type { Plugin } from 'vitest/config'
import { BUGS } from './bugs.ts'
import type { Patch } from './bug.ts'

export function applyPatch(text: string, { file, find, replace }: Patch): string {
  const parts = text.split(find)
  if (parts.length !== 2) throw new Error(`expected exactly one match in ${file}, found ${parts.length - 1}: ${find}`)
  return parts.join(replace)
}

/** The plugin does nothing unless a mutation is selected. */
export function injectBug(id: string | undefined = env['QUORATE_MUTATION']): Plugin {
  const bug = BUGS.find((candidate) => candidate.id === id)
  if (id !== undefined && id !== '' && bug === undefined) throw new Error(`there is no mutation ${id}`)
  const patchesOf = (path: string): Patch[] =>
    bug?.patches.filter(({ file }) => path.split('?')[0]!.endsWith(`/${file}`)) ?? []
  return {
    name: 'inject-mutation',
    enforce: 'pre',
    // A mutated module must neither come from the cache of transformed modules nor enter it.
    configureVitest: ({ experimental_defineCacheKeyGenerator: defineKey }) =>
      defineKey(({ id: path }) => (patchesOf(path).length === 0 ? undefined : false)),
    transform(code, path) {
      const patches = patchesOf(path)
      if (patches.length === 0) return undefined
      return { code: patches.reduce(applyPatch, code), map: null }
    },
  }
}
