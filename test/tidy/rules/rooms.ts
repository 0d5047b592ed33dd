// The order of rooms: within these folders a file imports only from its own room and from rooms above it in the list.
import { importsOf } from './imports.ts'
import type { SourceFile, Violation } from './source.ts'

/** Rooms side by side on one floor do not import each other. */
type Floor = readonly string[]

export const ROOMS: Readonly<Record<string, readonly Floor[]>> = {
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

export function checkRooms(files: readonly SourceFile[]): Violation[] {
  return Object.entries(ROOMS).flatMap(([folder, floors]) => {
    const root = `src/${folder}/`
    const roomOf = (path: string): string => path.slice(root.length).split('/')[0]!
    const floorOf = (room: string): number => floors.findIndex((rooms) => rooms.includes(room))
    return files
      .filter(({ path }) => path.startsWith(root))
      .flatMap((file) => {
        const room = roomOf(file.path)
        const floor = floorOf(room)
        const violation = (line: number, detail: string): Violation => ({
          path: file.path,
          line,
          rule: 'rooms',
          detail,
        })
        if (floor === -1) return [violation(1, `${room} is not in the list of rooms of ${folder}`)]
        return importsOf(file)
          .filter(({ target }) => target?.startsWith(root) === true && roomOf(target) !== room)
          .filter(({ target }) => floorOf(roomOf(target!)) >= floor)
          .map(({ line, target }) => violation(line, `${room} may not import from ${roomOf(target!)}`))
      })
  })
}
