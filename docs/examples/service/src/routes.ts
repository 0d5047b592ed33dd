// The HTTP routes. Only /report sends a request to the cluster, so the others keep working during an outage.
import type { FastifyInstance } from 'fastify'
import { ClientError, type Client, type Mirror } from 'quorate-client'
import { urlsOf } from './registry.ts'
import { REPORT } from './report-job.ts'
import type { GreeterSettings } from './settings.ts'

export function addRoutes(app: FastifyInstance, client: Client, settings: GreeterSettings, instances: Mirror): void {
  app.get<{ Params: { name: string } }>('/greet/:name', (request) => {
    const { greeting, uppercase } = settings.values
    const message = `${greeting}, ${request.params.name}!`
    return { message: uppercase ? message.toUpperCase() : message }
  })

  // Before its first load, the mirror throws a retryable error, which becomes 503.
  app.get('/instances', () => ({ urls: urlsOf(instances), isCurrent: instances.isCurrent }))

  app.get('/report', async (_request, reply) => {
    const report = await client.getJson(REPORT)
    return report ?? reply.code(404).send({ error: 'The job has not run yet.' })
  })

  // This returns 200 during an outage too. Otherwise a load balancer would remove all instances at the same time.
  app.get('/health', () => ({ status: settings.isCurrent && instances.isCurrent ? 'ok' : 'degraded' }))

  app.setErrorHandler((error, request, reply) => {
    if (!(error instanceof ClientError && error.retryable)) throw error
    request.log.warn(error.message)
    return reply.code(503).header('retry-after', 5).send({ error: 'The service is temporarily unavailable.' })
  })
}
