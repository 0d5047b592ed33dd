// Compares the validation of settings with that of Ajv, a complete JSON Schema validator.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Ajv } from 'ajv'
import { expect, it, onTestFinished } from 'vitest'
import { SETTING_NAMES, SETTINGS_SCHEMA, settingOf } from '../../../src/server/config/settings.ts'
import { readSettings } from '../../../src/server/config/sources.ts'

const MESSAGES = {
  type: /must be (a string|a whole number)/,
  enum: /must be one of/,
  pattern: /must be (1 to 64 letters|AES256)/,
  minLength: /must not be empty/,
  maxLength: /must have at most/,
  minimum: /must be at least/,
  maximum: /must be at most/,
  multipleOf: /must be a multiple of/,
}

/** JSON texts around the bounds of a setting. Its strings need no conversion, which Ajv would not do. */
function samples(setting) {
  const texts = ['null', 'true', '[]', '{}', '0', '-1', '0.5', '1e999', '-1e999']
  if (setting.type === 'integer') {
    const steps = [-1, 0, 0.5, 1, setting.multipleOf ?? 2]
    return [...texts, ...[setting.minimum, setting.maximum].flatMap((bound) => steps.map((step) => `${bound + step}`))]
  }
  const longest = setting.maxLength ?? 64
  const long = ['a', '😀'].flatMap((letter) => [letter.repeat(longest), letter.repeat(longest + 1)])
  return [...texts, ...['', 'a', 'a b', 'a\nb', ...long, ...(setting.enum ?? [])].map((text) => JSON.stringify(text))]
}

it('accepts the same values as Ajv, and reports the first keyword that a value violates', () => {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-schema-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const config = join(directory, 'node.json')
  const validate = new Ajv({ strict: false }).compile(SETTINGS_SCHEMA)
  const violated = new Set()
  for (const name of SETTING_NAMES) {
    for (const text of samples(settingOf(name))) {
      const json = `{"${name}": ${text}}`
      const document = JSON.parse(json)
      writeFileSync(config, json)
      const { values, problems } = readSettings({ flags: { config }, env: {} })
      if (settingOf(name).kind === 'duration' && typeof document[name] === 'number' && document[name] !== 0) {
        expect(problems, json).toEqual([expect.stringContaining('must be a time with its unit')])
      } else if (validate(document)) {
        expect([values[name], problems], json).toEqual([document[name], []])
      } else {
        const { keyword } = validate.errors[0]
        violated.add(keyword)
        expect([values[name], problems], json).toEqual([undefined, [expect.stringMatching(MESSAGES[keyword])]])
      }
    }
  }
  expect(violated).toEqual(new Set(Object.keys(MESSAGES)))
})
