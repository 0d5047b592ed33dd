// The page of the error codes, from the tables of the server and the client.
import { ERRORS, statusOf, type ErrorCode } from '../../src/api/errors.ts'
import { REJECTIONS } from '../../src/api/rejections.ts'
import { blocks, code, groupBy, prose, table, undocumented } from './markdown.ts'
import type { TypeReader } from './type-reader.ts'

const yesOrNo = (value: boolean): string => (value ? 'yes' : 'no')

export function errorsPage(reader: TypeReader): string {
  const ofServer = Object.entries(ERRORS).map(([name, { title, isRetryable, outcome }]) => [
    code(name),
    String(statusOf(name as ErrorCode, outcome)),
    title,
    yesOrNo(isRetryable),
    code(outcome),
  ])
  const ofClient = reader
    .readConstant('src/client/errors/client-error.ts', 'CLIENT_CODES')
    .members.map(({ name, variants: [value] }) => [
      code(name),
      value!.comment || undocumented(name),
      yesOrNo(value!.text === 'true'),
    ])
  const messages = groupBy(Object.values(REJECTIONS), (rejection) => rejection.code)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .flatMap(([name, rejections]) => rejections.map(({ detail }) => [code(name), prose(detail)]))
  return blocks(
    '## Server codes',
    table(['Code', 'Status', 'Meaning', 'Retryable', 'Outcome of a write'], ofServer),
    '## Client codes',
    table(['Code', 'Meaning', 'Retryable'], ofClient),
    '## Messages of rejected writes',
    table(['Code', 'Message'], messages),
  )
}
