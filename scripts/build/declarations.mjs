// Restates the documented fields of each `interface X extends Infer<typeof shape> {}` in the emitted declarations,
// because the language server of TypeScript 7.0 shows no doc comments through mapped types. The types do not change.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const DIRECTORY = 'dist/api/json'
const EMPTY_INTERFACE = /(interface \w+ extends Infer<typeof (\w+)> \{\n)(?=\})/g
/** Captures the comment, the name and the kind of shape. The indentation excludes the fields of nested objects. */
const DOCUMENTED_FIELD = /^( {4}\/\*\*(?:(?!\*\/)[^])+\*\/)\n {4}(\w+): (?:import\(\S+?\)\.)?(\w+)/gm

for (const name of readdirSync(DIRECTORY).filter((file) => file.endsWith('.d.ts'))) {
  const path = join(DIRECTORY, name)
  const text = readFileSync(path, 'utf8')
  const restated = text.replaceAll(EMPTY_INTERFACE, (_, head, shape) => head + documentedFields(text, shape, path))
  writeFileSync(path, restated)
}

function documentedFields(text, shape, path) {
  const declaration = new RegExp(`declare const ${shape}: \\S*ObjectShape<\\{\n[^]*?^\\}>;`, 'm').exec(text)
  if (declaration === null)
    throw new Error(`${path} has no object shape named ${shape}. Declare it in the same file as its interface.`)
  const fields = [...declaration[0].matchAll(DOCUMENTED_FIELD)].map(([, comment, field, kind]) => {
    const modifier = kind === 'Optional' ? '?' : ''
    return `${comment}\n    readonly ${field}${modifier}: Infer<typeof ${shape}.properties.${field}>;\n`
  })
  return fields.join('')
}
