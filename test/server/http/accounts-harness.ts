// A server on an in-memory node, with helpers for requests with and without tokens.
import { text } from 'node:stream/consumers'
import pino from 'pino'
import { MemoryCluster } from '../../support/memory-cluster.ts'
import { buildCheckedApp } from './conformance.ts'

export async function openAccounts(options = {}) {
  const cluster = await MemoryCluster.started(1, options)
  const node = cluster.node('n1')
  const { server } = buildCheckedApp({
    node: node.unrestricted,
    nodeFor: (credentials, caller) => node.nodeFor(credentials, caller),
    log: pino({ level: 'silent' }),
    versions: { release: '0.2.0', node: 'v20' },
    metrics: () => Promise.resolve({ contentType: 'text/plain', text: 'up 1' }),
    isLoopback: true,
    allowedHosts: [],
  })
  await server.ready()

  const fixture = {
    /** The administrator's token, once it has been created. */
    admin: '',

    /** Sends the administrator's token by default. An empty string sends no token. A stream is closed unread. */
    async ask(method, url, { token = fixture.admin, body, headers = {}, isStream = false } = {}) {
      const authorization = token === '' ? {} : { authorization: `Bearer ${token}` }
      const isPlain = body === undefined || typeof body === 'string' || Buffer.isBuffer(body)
      const payload = isPlain ? body : JSON.stringify(body)
      const response = await cluster.settled(
        server.inject({ method, url, payload, payloadAsStream: isStream, headers: { ...authorization, ...headers } }),
      )
      const isProblem = response.headers['content-type'] === 'application/problem+json'
      if (isStream && isProblem) response.payload = await text(response.stream())
      else if (isStream) response.raw.res.destroy()
      const code = isProblem ? JSON.parse(response.payload).code : undefined
      return { status: response.statusCode, code, text: response.payload ?? '', headers: response.headers }
    },

    async init() {
      fixture.admin = JSON.parse((await fixture.ask('POST', '/v1/auth/init', { body: {} })).text).token
    },

    async tokenOf(account) {
      return JSON.parse((await fixture.ask('POST', '/v1/auth/tokens', { body: { account } })).text).token
    },

    close: () => server.close(),
  }
  return fixture
}
