// Forbids the names that the logger itself writes, because a second `level` would replace the first when it is
// parsed. The declarations apply to all of src. They are not published, so applications can still log any field.
import type { Logger as PinoLogger } from 'pino'
import { expect, expectTypeOf, it } from 'vitest'
import type { LogFields, Logger } from '../../../src/node/ports.ts'
import { createLogger } from '../../../src/server/observability/logger.ts'
import type { WarningLog } from '../../../src/server/observability/warning-log.ts'

const RESERVED = ['level', 'time', 'pid', 'node', 'msg'] as const
type WithoutReservedNames = { readonly [Name in (typeof RESERVED)[number]]?: never }

declare module '../../../src/node/ports.ts' {
  interface LogFields extends WithoutReservedNames {}
}
declare module 'pino' {
  interface LogFnFields extends WithoutReservedNames {}
}

it('the reserved names are those that the logger writes', () => {
  const lines: string[] = []
  const destination = { write: (line: string) => void lines.push(line) }
  createLogger({ level: 'info', pretty: false, node: 'n1', destination }).log.info({}, 'text')
  expect(Object.keys(JSON.parse(lines[0]!) as object)).toEqual(RESERVED)
})

it('a line needs fields, because the logger of an application may expect them', () => {
  expectTypeOf<Parameters<WarningLog['logger']['warn']>>().toEqualTypeOf<[LogFields, string]>()
})

it('neither type of logger accepts a reserved name', () => {
  expectTypeOf<{ space: 'low' }>().toExtend<LogFields>()
  expectTypeOf((own: Logger, pino: PinoLogger) => {
    // @ts-expect-error The name is reserved.
    own.warn({ level: 'low' }, 'text')
    // @ts-expect-error The name is reserved.
    pino.warn({ level: 'low' }, 'text')
  }).toBeFunction()
})
