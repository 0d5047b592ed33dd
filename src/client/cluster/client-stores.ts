// `client.stores`: locates and administers the stores of a cluster. Every request goes to the store `main`.
import type {
  CreatedStore,
  CreateStoreOptions,
  ShardsLocation,
  StoreList,
  StoreLocation,
} from '../../api/json/stores.ts'
import { STORE_OR_SHARD_NAME } from '../../api/stores.ts'
import { isObject, type JsonObject } from '../../lib/objects.ts'
import type { ClientCore } from '../core.ts'
import type { ClientRequest } from '../connection/requests.ts'
import { problem, ResponseError, successfulJson, unexpected } from '../connection/responses.ts'
import type { TransportResponse } from '../connection/transport.ts'
import { argumentError } from '../errors/client-error.ts'
import { isCount } from '../entries/json.ts'
import { ALLOWED, checkNames, checkOptions } from '../options/option-checks.ts'
import type { CallOptions } from '../options/options.ts'

export class ClientStores {
  readonly #core: ClientCore

  constructor(core: ClientCore) {
    this.#core = core
  }

  /** Lists the machines and the stores with their health. */
  async list(options: CallOptions = {}): Promise<StoreList> {
    checkOptions(options, ALLOWED.call)
    return this.#core.run(request('list', 'read', 'GET', '/v1/stores', isList), options)
  }

  /** Reads the port offset of a store, or of each of its shards. Needs no token. Rejects with STORE_NOT_FOUND. */
  async locate(name: string, options: CallOptions = {}): Promise<StoreLocation | ShardsLocation> {
    checkOptions(options, ALLOWED.call)
    return this.#core.run(request('locate', 'read', 'GET', pathOf(name), isLocated), options)
  }

  /**
   * Creates a store, and resolves while it is still bootstrapping. Save `token`, because it cannot be retrieved later.
   * For the same reason, the request is not retried if its outcome is unknown.
   */
  async create(name: string, options: CreateStoreOptions & CallOptions = {}): Promise<CreatedStore> {
    checkOptions(options, ALLOWED.createStore)
    const { on, port, shards } = options
    return this.#core.run(request('create', 'admin', 'PUT', pathOf(name), isLocated, { on, port, shards }), options)
  }

  /** Starts to move a store or a single shard from one machine to another. `list` shows the progress. */
  async move(name: string, from: string, to: string, options: CallOptions = {}): Promise<StoreLocation> {
    checkOptions(options, ALLOWED.call)
    checkNames([from, to])
    const path = `${pathOf(name)}/move`
    return this.#core.run(request('move', 'repeatable', 'POST', path, isLocation, { from, to }), options)
  }

  /** Registers a running store that the catalog lacks, or that it inherited through a restore of `main`. */
  async adopt(name: string, options: CallOptions = {}): Promise<StoreLocation | ShardsLocation> {
    checkOptions(options, ALLOWED.call)
    return this.#core.run(request('adopt', 'admin', 'POST', `${pathOf(name)}/adopt`, isLocated, {}), options)
  }

  /** Permanently deletes a store with all its shards and data. Resolves with the names of the deleted stores. */
  async drop(name: string, options: CallOptions = {}): Promise<readonly string[]> {
    checkOptions(options, ALLOWED.call)
    const drop = request<{ dropped: readonly string[] }>('drop', 'admin', 'DELETE', pathOf(name), isDropped)
    return (await this.#core.run(drop, options)).dropped
  }
}

/** Returns the shards of a sharded store, or else the store itself. */
export const locationsOf = (found: StoreLocation | ShardsLocation): readonly StoreLocation[] =>
  'offset' in found ? [found] : found.shards

function pathOf(name: string): string {
  if (typeof name === 'string' && STORE_OR_SHARD_NAME.test(name)) return `/v1/stores/${name}`
  throw argumentError(
    'BAD_PARAMETER',
    `${JSON.stringify(name)} is not a store name: use up to 32 lowercase letters, digits and hyphens, starting with a letter`,
  )
}

const isLocation = (value: unknown): boolean =>
  isObject(value) && typeof value['name'] === 'string' && isCount(value['offset'])

const isLocated = (body: JsonObject): boolean =>
  Array.isArray(body['shards']) ? body['shards'].length > 0 && body['shards'].every(isLocation) : isLocation(body)

const isList = ({ self, machines, stores }: JsonObject): boolean =>
  isObject(self) && Array.isArray(machines) && Array.isArray(stores) && stores.every(isLocation)

const isDropped = ({ dropped }: JsonObject): boolean => Array.isArray(dropped)

function request<T>(
  name: string,
  kind: ClientRequest<T>['kind'],
  method: ClientRequest<T>['method'],
  path: string,
  isValid: (body: JsonObject) => boolean,
  document?: object,
): ClientRequest<T> {
  return {
    name: `stores.${name}`,
    kind,
    method,
    path,
    query: [],
    headers: document === undefined ? {} : { 'content-type': 'application/json' },
    body: document && (() => Buffer.from(JSON.stringify(document))),
    takesTimeout: method !== 'GET',
    parse: (response) => {
      rejectMissingRoute(response)
      const body = successfulJson(response.status === 201 ? { ...response, status: 200 } : response)
      if (!isValid(body)) throw unexpected(response, 'the body does not describe a store')
      return body as T
    },
  }
}

function rejectMissingRoute(response: TransportResponse): void {
  const failure = response.status === 404 ? problem(response) : undefined
  if (failure?.code !== 'NOT_FOUND') return
  const message =
    'the responding node has no catalog of stores, because it runs an older release or is embedded; ' +
    'upgrade all members, and then run quorate upgrade finish'
  throw new ResponseError({ ...failure, kind: 'CONFLICT', code: 'CONFLICT', status: 409, message })
}
