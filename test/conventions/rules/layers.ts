// The order of rooms: within these folders a file imports only from its own room and from rooms above it in the list.
import { importsOf } from './imports.ts'
import type { SourceFile, Violation } from './source.ts'

/** Rooms side by side on one floor do not import each other. */
type Layer = readonly string[]

export const LAYERS: Readonly<Record<string, readonly Layer[]>> = {
  'storage/state-db': [
    ['format'],
    ['disk'],
    ['cache', 'snapshots'],
    ['table'],
    ['reads'],
    ['history'],
    ['limits.ts'],
    ['staging.ts', 'key-census.ts'],
    ['state-db.ts'],
    ['state-storage.ts'],
    ['index.ts'],
  ],
  http: [
    ['limits.ts'],
    ['parsing', 'connections'],
    ['answers'],
    ['context.ts', 'guest.ts'],
    ['commands.ts', 'openapi'],
    ['history'],
    ['keys', 'coordination', 'operators'],
    ['server'],
    ['handlers.ts'],
    ['app.ts'],
  ],
  client: [
    ['values'],
    ['network'],
    ['batches'],
    ['core.ts'],
    ['features'],
    ['recipes'],
    ['open-core.ts'],
    ['client.ts'],
    ['index.ts'],
  ],
  node: [
    ['configuration.ts', 'course.ts'],
    ['state-ports.ts'],
    ['limits.ts', 'ports.ts', 'facade.ts', 'refusals.ts', 'configuration-codec.ts'],
    ['driver'],
    ['node-options.ts'],
    ['writes', 'status.ts'],
    ['reads', 'time', 'members', 'auth'],
    ['integrity', 'purge'],
    ['watches', 'cluster', 'locks.ts'],
    ['node-view.ts'],
    ['services.ts'],
    ['figures.ts'],
    ['quorate-node.ts'],
  ],
}

export function checkLayers(files: readonly SourceFile[]): Violation[] {
  return Object.entries(LAYERS).flatMap(([folder, layers]) => {
    const root = `src/${folder}/`
    const moduleOf = (path: string): string => path.slice(root.length).split('/')[0]!
    const layerOf = (name: string): number => layers.findIndex((names) => names.includes(name))
    return files
      .filter(({ path }) => path.startsWith(root))
      .flatMap((file) => {
        const name = moduleOf(file.path)
        const layer = layerOf(name)
        const violation = (line: number, detail: string): Violation => ({
          path: file.path,
          line,
          rule: 'rooms',
          detail,
        })
        if (layer === -1) return [violation(1, `${name} is not in the list of rooms of ${folder}`)]
        return importsOf(file)
          .filter(({ target }) => target?.startsWith(root) === true && moduleOf(target) !== name)
          .filter(({ target }) => layerOf(moduleOf(target!)) >= layer)
          .map(({ line, target }) => violation(line, `${name} may not import from ${moduleOf(target!)}`))
      })
  })
}
