// Passes the OpenAPI description of a real node to a linter, and to generators whose clients then use the node.
import { realpath, symlink } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { unrunBlock } from '../../../support/docs/page.ts'
import { programFor } from '../../../support/programs.ts'
import { expectWorkingTypeScript, pathOf, run, useNode } from './trial.ts'

useNode()

it("passes Redocly's recommended rules", async (context) => {
  const report = await run(
    programFor(context, 'redocly'),
    'lint',
    '--extends=recommended',
    '--format=json',
    'openapi.json',
  )
  expect(JSON.parse(report).totals.errors).toBe(0)
})

it('works with hey-api', async (context) => {
  await run(programFor(context, 'openapi-ts'), '--input', './openapi.json', '--output', 'api')
  await expectWorkingTypeScript(`
    import * as api from './api/index'
    import { client } from './api/client.gen'
    client.setConfig({ baseUrl })
    for (const [at, body] of blobs.entries()) {
      const path = { key: prefix + at }
      await api.putKey({ path, body, headers: { 'Content-Type': body.type } as {}, throwOnError: true })
      values.push(await base64Of((await api.getKey({ path, query: { maxStale: '1m' }, parseAs: 'blob' })).data!))
    }
    const keys = (await api.listKeys({ query: { prefix } })).data!.entries!.map(({ key }) => key)
    const { count } = (await api.listKeys({ query: { prefix, countOnly: true } })).data!
    const headers = { 'Idempotency-Key': crypto.randomUUID() }
    const added = (await api.addOrAppend({ path: { key: prefix + 'n' }, query: { add: -2 }, headers })).data
    const sum = (added as api.AddAnswer).value
    const txn = (await api.executeTransaction({ body: creation })).data!
    const path = { name: prefix }
    const { token } = (await api.acquireLock({ path, body: { ttl: '10m' } })).data!
    const second = (await api.acquireLock({ path, body: { ttl: 30 } })).error!.code
    const { wasHeld } = (await api.releaseLock({ path, query: { token } })).data!
    console.log(JSON.stringify({ values, keys, count, sum, revision: txn.succeeded && txn.revision, second, wasHeld }))`)
})

it('works with openapi-fetch', async (context) => {
  const generator = await realpath(programFor(context, 'openapi-typescript'))
  await run(generator, 'openapi.json', '--output', 'api.d.ts')
  // openapi-fetch is installed next to the generator.
  await symlink(join(generator, '../../..'), pathOf('node_modules'))
  await expectWorkingTypeScript(`
    import createClient from 'openapi-fetch'
    import type { paths } from './api.js'
    const api = createClient<paths>({ baseUrl })
    {
      ${unrunBlock('reference/http-rules', 'api.PUT')}
      if (data !== 'dark') throw new Error("the manual's example has stored " + data)
    }
    for (const [at, blob] of blobs.entries()) {
      const [params, headers] = [{ path: { key: prefix + at } }, { 'Content-Type': blob.type }]
      const isText = blob.type !== 'application/octet-stream'
      await api.PUT('/v1/kv/{key}', { params, headers, body: await blob.text(), bodySerializer: (body) => isText ? body : blob })
      const { data } = await api.GET('/v1/kv/{key}', { params, parseAs: isText ? 'text' : 'blob' })
      values.push(await base64Of(new Blob([data!])))
    }
    const page = await api.GET('/v1/kv', { params: { query: { prefix, limit: 9, keysOnly: 'true', minRevision: '1' } } })
    const counted = await api.GET('/v1/kv', { params: { query: { prefix, countOnly: true } } })
    if (typeof page.data !== 'object' || typeof counted.data !== 'object') throw new Error('the listing is not JSON')
    const [keys, count] = [page.data.entries!.map(({ key }) => key), counted.data.count]
    const query = { add: -2, cas: 0, timeout: 30 }
    const sum = (await api.POST('/v1/kv/{key}', { params: { path: { key: prefix + 'n' }, query } })).data!.value
    const txn = (await api.POST('/v1/txn', { body: creation })).data!
    const path = { name: prefix }
    const { token, lease } = (await api.POST('/v1/locks/{name}', { params: { path }, body: { ttl: '10m' } })).data!
    const second = (await api.POST('/v1/locks/{name}', { params: { path }, body: { ttl: 30 } })).error!.code
    const renewal = await api.POST('/v1/leases/{id}/keepalive', { params: { path: { id: lease } } })
    if (renewal.data?.ttlMs !== 600_000) throw new Error('the lease was not renewed')
    const { wasHeld } = (await api.DELETE('/v1/locks/{name}', { params: { path, query: { token } } })).data!
    console.log(JSON.stringify({ values, keys, count, sum, revision: txn.succeeded && txn.revision, second, wasHeld }))`)
})
