// The page of the node settings, from their schema.
import { HEADINGS, shownDefaultOf } from '../../src/cli/serve/serve.ts'
import { SETTING_NAMES, SETTINGS_SCHEMA, settingOf, type SettingName } from '../../src/server/config/settings.ts'
import { showQuantity } from '../../src/server/config/units.ts'
import { blocks, code, contents, groupBy, prose, table } from './markdown.ts'

export function settingsPage(): string {
  const groups = groupBy(SETTING_NAMES, (name) => HEADINGS[settingOf(name).group].replace(':', ''))
  const head = ['Flag', 'Default', 'Values', 'Description']
  return blocks(contents(groups), ...groups.flatMap(([title, names]) => [`## ${title}`, table(head, names.map(row))]))
}

function row(name: SettingName): string[] {
  const setting = settingOf(name)
  const shown = shownDefaultOf(setting) ?? ''
  return [
    code(`--${name}`),
    shown !== '' && setting.shownDefault === undefined ? code(shown) : prose(shown),
    valuesOf(name),
    prose(setting.description + (setting.formerly === undefined ? '' : ` (formerly --${setting.formerly})`)),
  ]
}

function valuesOf(name: SettingName): string {
  const schema = SETTINGS_SCHEMA.properties[name]
  if ('enum' in schema) return schema.enum.map(code).join(', ')
  if ('minimum' in schema)
    return [schema.minimum, schema.maximum].map((bound) => code(showQuantity(schema.kind, bound))).join(' to ')
  return 'hint' in schema ? schema.hint : code(schema.placeholder)
}
