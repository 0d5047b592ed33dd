// Starts and stops the parts of an instance in order. The caller owns the client, so tests can pass their own.
import { fastify } from 'fastify'
import type { Client } from 'quorate-client'
import { register, watchInstances } from './registry.ts'
import { startReportJob } from './report-job.ts'
import { addRoutes } from './routes.ts'
import { openSettings } from './settings.ts'

interface ServiceOptions {
  /** Must be unique among the running instances. */
  name: string
  /** The address to listen on. It is published in the registry, so callers must be able to reach it. */
  host: string
  port: number
  logger: boolean
}

export async function startService(client: Client, { name, host, port, logger }: ServiceOptions) {
  const app = fastify({ logger })
  const onProblem = (problem: Error) => app.log.warn(problem.message)

  const settings = await openSettings(client, onProblem)
  const instances = watchInstances(client, onProblem)
  addRoutes(app, client, settings, instances)

  // Without this, a connection that is busy at shutdown stays open until its keep-alive timeout, and delays the exit.
  let isStopping = false
  app.addHook('onSend', async (_request, reply) => {
    if (isStopping) reply.header('connection', 'close')
  })

  // Register only when the instance can serve requests.
  const url = await app.listen({ host, port })
  const registration = register(client, name, url, onProblem)
  const job = startReportJob(client, name, onProblem)

  async function stop() {
    isStopping = true
    // Leave the registry and hand over the job first. Then finish the requests in progress.
    await Promise.all([registration.close(), job.close()])
    await app.close()
    await Promise.all([settings.close(), instances.close()])
  }

  return { app, url, stop }
}
