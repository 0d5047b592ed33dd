// Checks docs/reference/settings.md against the settings schema.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { SETTING_NAMES, settingOf } from '../../../src/server/config/settings.ts'
import { showQuantity } from '../../../src/server/config/units.ts'

test('the configuration page lists every setting and every numeric default', () => {
  const page = readFileSync(new URL('../../../docs/reference/settings.md', import.meta.url), 'utf8')
  const rows = page.split('\n').filter((line) => line.startsWith('| `--'))
  for (const name of SETTING_NAMES) {
    const row = rows.find((line) => line.includes(`\`--${name}\``))
    expect(row, name).toBeDefined()
    const { kind, default: value } = settingOf(name)
    if (typeof value === 'number') expect(row).toContain(showQuantity(kind, value))
  }
})
