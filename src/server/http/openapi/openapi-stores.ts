// OpenAPI operations for stores.
import {
  BODY_PROBLEMS,
  json,
  ok,
  problems,
  query,
  READ_PROBLEMS,
  ref,
  timeout,
  WRITE_PROBLEMS,
  type OpenApiObject,
} from './openapi-common.ts'

const changeProblems = problems(...WRITE_PROBLEMS, ...BODY_PROBLEMS, 404, 409)
const located = json(ref('StoreAnswer'))

export const storeOperations: Readonly<Record<'list' | 'get' | 'put' | 'delete' | 'move' | 'adopt', OpenApiObject>> = {
  list: {
    summary: 'List the additional stores, with their machines and health',
    parameters: [
      query('format', "prometheus: return targets for Prometheus's HTTP service discovery instead", {
        type: 'string',
        enum: ['prometheus'],
      }),
    ],
    responses: { 200: ok('The stores', json(ref('StoresAnswer'))), ...problems(...READ_PROBLEMS, 404, 409) },
  },
  get: {
    summary: 'Find the port of a store, or the ports of its shards; needs no token',
    responses: { 200: ok('The location', located), ...problems(...READ_PROBLEMS, 404, 409) },
  },
  put: {
    summary: 'Create a store',
    parameters: [timeout],
    requestBody: { content: json(ref('CreateStoreRequest')) },
    responses: { 201: ok('The store is bootstrapping', json(ref('CreatedStoreAnswer'))), ...changeProblems },
  },
  delete: {
    summary: 'Drop a store and delete all of its data',
    parameters: [timeout],
    responses: { 200: ok('The machines are deleting the data', json(ref('DroppedStoreAnswer'))), ...changeProblems },
  },
  move: {
    summary: "Move one of a store's nodes to another machine",
    parameters: [timeout],
    requestBody: { required: true, content: json(ref('MoveStoreRequest')) },
    responses: { 200: ok('The move has started', located), ...changeProblems },
  },
  adopt: {
    summary: 'Register a running store again after main was restored',
    parameters: [timeout],
    responses: { 200: ok('The store is registered', located), ...changeProblems },
  },
}
