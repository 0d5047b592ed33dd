// The standard gRPC health service, grpc.health.v1. It needs no token, and reports the readiness of the node.
import type { RpcContext, StreamHandler, StreamWriter } from './context.ts'
import { enumeration, message, text, type Decoded } from './schema.ts'
import { CODE, GrpcError } from './status.ts'

export const HealthRequest = message({ service: text(1) })
export const HealthResponse = message({
  status: enumeration(1, ['UNKNOWN', 'SERVING', 'NOT_SERVING', 'SERVICE_UNKNOWN']),
})

const [SERVING, NOT_SERVING, SERVICE_UNKNOWN] = [1, 2, 3]
const POLL_MS = 500

/** As in etcd, only the server as a whole has a status: the service with the empty name. */
function statusOf({ store }: RpcContext, service: string): number {
  if (service !== '') return SERVICE_UNKNOWN
  return store.isServing ? SERVING : NOT_SERVING
}

export function check(context: RpcContext, { service }: Decoded<typeof HealthRequest>) {
  const status = statusOf(context, service)
  if (status === SERVICE_UNKNOWN) throw new GrpcError(CODE.notFound, 'unknown service')
  return { status }
}

/** Sends the current status, and then every change. */
export function watch(
  writer: StreamWriter<Decoded<typeof HealthResponse>>,
): StreamHandler<Decoded<typeof HealthRequest>> {
  let timer: NodeJS.Timeout | undefined
  let reported: number | undefined
  const report = (service: string): void => {
    try {
      const status = statusOf(writer.context(), service)
      if (status !== reported) writer.send({ status })
      reported = status
    } catch (error) {
      writer.end(error)
    }
  }
  return {
    take({ service }) {
      timer ??= setInterval(report, POLL_MS, service).unref()
      if (reported === undefined) report(service)
    },
    ended: () => {},
    drained: () => {},
    closed: () => clearInterval(timer),
  }
}
