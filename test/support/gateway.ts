// A reverse proxy that serves a node under the path /store, like a gateway that shares one address among many services.
import { createServer, request as ask } from 'node:http'
import type { AddressInfo } from 'node:net'

export interface Gateway extends AsyncDisposable {
  /** The gateway's URL, without the path. */
  readonly url: string
}

/** Forwards requests under `/store` with that prefix removed. Responds to all others with 404. */
export async function openGateway(
  target: string,
  hiddenHeaders: readonly string[] = [],
  addedHeaders: Readonly<Record<string, string>> = {},
): Promise<Gateway> {
  const server = createServer((request, response) => {
    const { url = '', method } = request
    const headers = { ...request.headers, ...addedHeaders }
    if (!url.startsWith('/store/')) {
      response.writeHead(404).end('no such service')
      return
    }
    const onward = ask(target, { path: url.slice('/store'.length), method, headers }, (answer) => {
      for (const name of hiddenHeaders) delete answer.headers[name]
      response.writeHead(answer.statusCode!, answer.headers).flushHeaders()
      answer.pipe(response)
    })
    onward.on('error', () => response.destroy())
    response.on('close', () => onward.destroy())
    request.pipe(onward)
  })
  await new Promise<void>((resolve) => void server.listen(0, '127.0.0.1', resolve))
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    [Symbol.asyncDispose]: async () => {
      server.closeAllConnections()
      await new Promise((resolve) => server.close(resolve))
    },
  }
}
