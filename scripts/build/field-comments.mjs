// An esbuild plugin for the doc comments of the fields in src/api/json. They become descriptions in the
// OpenAPI document, and the bundles do not need them at all.
import { readFileSync } from 'node:fs'

/** A doc comment that is followed by a property of an object literal. */
const FIELD_COMMENT = /(?<=^ +)\/\*\*((?:(?!\*\/)[^])+)\*\/(?=\s+(\w+)[:,])/gm

/** Replaces the comment of the field `name` with a property `#name`, which `object` in src/api/json/shape.ts reads. */
function asDescription(comment, body, name) {
  const description = body.replaceAll(/\s*\n\s*\*? ?/g, ' ').trim()
  // The line breaks keep the source maps correct.
  return `'#${name}': ${JSON.stringify({ description })},${comment.replaceAll(/[^\n]/g, '')}`
}

export const fieldComments = (hasDescriptions) => ({
  name: 'field-comments',
  setup(bundler) {
    bundler.onLoad({ filter: /src[\\/]api[\\/]json[\\/][\w-]+\.ts$/ }, ({ path }) => ({
      contents: readFileSync(path, 'utf8').replaceAll(FIELD_COMMENT, hasDescriptions ? asDescription : ''),
      loader: 'ts',
    }))
  },
})
