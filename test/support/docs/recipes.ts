// Compiles the recipes of docs/guides/recipes.md. Their code is read from the page, so it is tested as copied.
import { hash } from 'node:crypto'
import { runInThisContext } from 'node:vm'
import { transformSync } from 'esbuild'
import { ClientError, op, when } from '../../../src/client/index.ts'
import { blocksOf, sectionOf } from './page.ts'

const SILENT = { log() {}, error() {} }

/**
 * Compiles a block of a section into a function that runs it, and resolves with the bindings in `names`. Its argument
 * has the `client` and any other variables that the block uses. `select` removes what only demonstrates the recipe.
 */
export function compileRecipe(anchor: string, names: string, select = (text: string): string => text, block = 0) {
  const { text } = blocksOf(sectionOf('docs/guides/recipes.md', `#${anchor}`))[block]!
  const { code } = transformSync(select(text), { loader: 'ts' })
  return (variables: object) => {
    const scope = { ClientError, hash, op, when, console: SILENT, ...variables }
    return runInThisContext(`(async ({ ${Object.keys(scope).join()} }) => {\n${code}\nreturn { ${names} } })`)(scope)
  }
}

/** Omits the statements that demonstrate a recipe. They follow its last function. */
export const definitionsOf = (text: string): string => text.slice(0, text.lastIndexOf('\n}\n') + 2)

export const functionsOf = (text: string): string => text.match(/^async function [\s\S]*?^\}$/gm)!.join('\n')
