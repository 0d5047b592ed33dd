// The layers within large modules, lowest first. A file may import from its own subdirectory and from lower layers.
import { importsOf } from './imports.ts'
import type { SourceFile, Violation } from './source.ts'

/** The entries of one layer do not import each other. */
type Layer = readonly string[]

export const LAYERS: Readonly<Record<string, readonly Layer[]>> = {
  'storage/state-db': [
    ['format'],
    ['disk'],
    ['cache', 'snapshots'],
    ['table'],
    ['pointers'],
    ['reads'],
    ['history'],
    ['limits.ts'],
    ['staging.ts', 'startup-scan.ts', 'filter-rebuilder.ts', 'verify.ts', 'salvage.ts'],
    ['torn-state.ts'],
    ['state-db.ts'],
    ['opening.ts'],
    ['state-storage.ts'],
    ['index.ts'],
  ],
  'server/http': [
    ['limits.ts', 'exchange.ts', 'store-service.ts'],
    ['parsing'],
    ['connections'],
    ['responses'],
    ['protocol-handler.ts'],
    ['context.ts'],
    ['commands.ts', 'endpoint.ts'],
    ['openapi.ts'],
    ['history'],
    ['keys', 'coordination', 'admin'],
    ['routes.ts'],
    ['ingress'],
    ['app.ts'],
  ],
  client: [
    ['errors'],
    ['entries'],
    ['options'],
    ['connection'],
    ['calls'],
    ['sessions'],
    ['core.ts'],
    ['keys', 'cluster'],
    ['transactions', 'watches', 'history'],
    ['coordination', 'settings'],
    ['open-core.ts'],
    ['client.ts'],
    ['index.ts'],
    ['adapters'],
  ],
  node: [
    ['admission', 'backlog-timer.ts', 'configuration.ts', 'request-timing.ts'],
    ['state-ports.ts'],
    ['limits.ts', 'ports.ts', 'facade.ts', 'errors.ts', 'configuration-codec.ts'],
    ['driver', 'jwt-port.ts'],
    ['node-options.ts', 'rewrite-room.ts'],
    ['writes', 'status.ts'],
    ['reads', 'time', 'members', 'auth'],
    ['integrity', 'purge', 'health'],
    ['watches', 'cluster', 'locks.ts'],
    ['node-view.ts'],
    ['services.ts'],
    ['metrics.ts', 'request-context.ts'],
    ['access-control.ts'],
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
          rule: 'layers',
          detail,
        })
        if (layer === -1) return [violation(1, `${name} is not in the layers of ${folder}`)]
        return importsOf(file)
          .filter(({ target }) => target?.startsWith(root) === true && moduleOf(target) !== name)
          .filter(({ target }) => layerOf(moduleOf(target!)) >= layer)
          .map(({ line, target }) => violation(line, `${name} may not import from ${moduleOf(target!)}`))
      })
  })
}
