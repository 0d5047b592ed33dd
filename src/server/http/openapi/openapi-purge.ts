// OpenAPI operations for purges.
import {
  BODY_PROBLEMS,
  idempotencyKey,
  json,
  ok,
  problems,
  READ_PROBLEMS,
  ref,
  timeout,
  WRITE_PROBLEMS,
  type OpenApiObject,
} from './openapi-common.ts'

export const purgeOperations: { readonly get: OpenApiObject; readonly post: OpenApiObject } = {
  get: {
    summary: 'Read which members have erased the values of all purges',
    parameters: [timeout],
    responses: { 200: ok('The state of each member', json(ref('PurgeStatusAnswer'))), ...problems(...READ_PROBLEMS) },
  },
  post: {
    summary: 'Erase all earlier values of one key from every member',
    description:
      'The current value is kept, and existing backups still contain the earlier values. Waits up to the timeout for all members to finish.',
    parameters: [timeout, idempotencyKey],
    requestBody: { required: true, content: json(ref('PurgeRequest')) },
    responses: {
      200: ok('Every member has erased the values from disk', json(ref('PurgeAnswer'))),
      202: ok(
        'The values can no longer be read, but some members have not finished erasing them',
        json(ref('PurgeAnswer')),
      ),
      ...problems(...WRITE_PROBLEMS, ...BODY_PROBLEMS, 409),
    },
  },
}
