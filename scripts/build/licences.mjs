// Collects the licences of the packages in a bundle.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/**
 * Returns the concatenated licences of the packages to which `inputs` belong. `inputs` are paths from esbuild's
 * metafile.
 */
export function licencesOf(inputs) {
  const directories = inputs.map((path) => /^(.*node_modules\/(?:@[^/]+\/)?[^/]+)\//.exec(path)?.[1])
  const texts = [...new Set(directories)].filter(Boolean).map((directory) => {
    const { name, version, license, author } = JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8'))
    const file = readdirSync(directory).find((entry) => /^licen[cs]e/i.test(entry))
    if (file === undefined && license === undefined) throw new Error(`The package in ${directory} has no licence.`)
    // Some packages name their licence but do not include its text.
    const named = [license, author?.name ?? author].filter(Boolean).join(', ')
    const text = file === undefined ? named : readFileSync(join(directory, file), 'utf8').trim()
    return `${name} ${version}\n\n${text}\n`
  })
  return texts.sort().join(`\n${'-'.repeat(80)}\n\n`)
}
