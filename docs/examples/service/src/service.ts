// Starts and stops the parts of an instance in order. The caller creates the client, so tests can pass their own.
import { fastify } from 'fastify'
import type { Client } from 'quorate-client'
import { startDailyJob } from './daily-job.ts'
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
  startReportJob(client, name, onProblem)
  const dailyTimer = startDailyJob(client, name, onProblem)

  /** Closes the client. Resolves with false if a job or a write had to be cut off. */
  async function stop(): Promise<boolean> {
    isStopping = true
    clearInterval(dailyTimer)
    // Leave the registry first, so that traffic goes elsewhere. The requests in progress still need the client.
    await registration.close()
    await app.close()
    await instances.close()
    return client.shutdown()
  }

  return { app, url, stop }
}
