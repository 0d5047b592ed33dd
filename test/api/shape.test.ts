// Tests the parser and the schema that a shape provides, and the descriptions that the build adds.
import { build } from 'esbuild'
import { expect, test } from 'vitest'
import { fieldComments } from '../../scripts/build/field-comments.mjs'
import {
  count,
  extensible,
  flag,
  list,
  Mismatch,
  object,
  oneOf,
  optional,
  orNull,
  parseShape,
  text,
} from '../../src/api/json/shape.ts'

const shape = object({
  kind: oneOf('a', 'b'),
  health: extensible(oneOf('good')),
  leader: orNull(object({ name: text })),
  items: list(object({ size: count })),
  note: optional(text),
  more: optional(flag),
})
const valid = { kind: 'a', health: 'good', leader: { name: 'n1' }, items: [{ size: 0 }], note: '', more: false }

test('parses a document without its optional and null fields', () => {
  const old = { kind: 'b', health: 'good', items: [] }
  expect(parseShape(shape, old)).toStrictEqual({ ...old, leader: null })
})

test('parses the document of a later release, without its new fields', () => {
  const later = { ...valid, health: 'better', items: [{ size: 0, added: 1 }], added: 1 }
  expect(parseShape(shape, later)).toStrictEqual({ ...valid, health: 'better' })
})

test.each([
  ['kind', { kind: 'c' }],
  ['kind', { kind: undefined }],
  ['health', { health: 1 }],
  ['leader', { leader: [] }],
  ['name', { leader: {} }],
  ['items', { items: {} }],
  ['items', { items: [null] }],
  ['size', { items: [{ size: 1 }, { size: -1 }] }],
  ['size', { items: [{ size: 0.5 }] }],
  ['more', { more: 'true' }],
])('reports the field %s of %j', (field, change) => {
  expect(parseShape(shape, { ...valid, ...change })).toStrictEqual(new Mismatch(field))
})

test('the schema requires every field that is not optional', () => {
  expect(shape.required).toEqual(['kind', 'health', 'leader', 'items'])
})

async function bundle(hasDescriptions) {
  const options = { entryPoints: ['src/api/json/schemas.ts'], plugins: [fieldComments(hasDescriptions)] }
  const { outputFiles } = await build({ ...options, bundle: true, format: 'esm', platform: 'node', write: false })
  return outputFiles[0].text
}

test('the build turns the comments of fields into descriptions, or removes them', async () => {
  const schemas = await import(`data:text/javascript;base64,${Buffer.from(await bundle(true)).toString('base64')}`)
  expect(schemas.MemberAnswer.properties.waitsFor.description).toMatch(/^Explains why [^*\n]+ not reached\.$/)
  expect(schemas.Entry.properties.key.description).toBe('The key, if it is valid UTF-8.')
  expect(JSON.stringify(schemas)).not.toMatch(/"#\w/)
  expect(await bundle(false)).not.toContain('Explains why')
})
