// The page of the Helm values, from the defaults and comments in the chart's values.yaml.
import { readFileSync } from 'node:fs'
import { isMap, parseDocument, stringify, type Node, type Scalar, type YAMLMap } from 'yaml'
import { code, prose, table, undocumented } from './markdown.ts'

const VALUES = 'scripts/deploy/chart/values.yaml'

type ValueMap = YAMLMap<Scalar<string>, Node>

export const helmPage = (): string =>
  table(['Value', 'Default', 'Description'], rowsOf(parseDocument(readFileSync(VALUES, 'utf8')).contents as ValueMap))

/** The parser attaches the comment of a map's first key to the map. */
const commentsOf = (map: ValueMap): string[] =>
  map.items.map(({ key }, at) => prose((key.commentBefore ?? (at === 0 ? map.commentBefore : '') ?? '').trim()))

/** A map without comments inside, such as `resources`, is shown as one value. */
const isGroup = (value: unknown): value is ValueMap => isMap(value) && commentsOf(value as ValueMap).some(Boolean)

function rowsOf(map: ValueMap, prefix = ''): string[][] {
  return map.items.flatMap(({ key, value }, at) => {
    const name = prefix + key.value
    const comment = commentsOf(map)[at]!
    if (isGroup(value)) return [...(comment === '' ? [] : [[code(name), '', comment]]), ...rowsOf(value, `${name}.`)]
    const shown = stringify(value!.toJSON(), { collectionStyle: 'flow', lineWidth: 0 }).trim()
    return [[code(name), code(shown), comment || undocumented(`${VALUES}: ${name}`)]]
  })
}
