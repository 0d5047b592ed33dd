// KV.RangeStream of etcd 3.7: the result of KV.Range in several messages. Only the last one has the header, `more` and
// `count`, so that merging all of them gives the response of KV.Range.
import type { StreamHandler, StreamWriter } from './context.ts'
import { SORT_ORDER, SORT_TARGET, type RangeRequest, type RangeStreamResponse } from './messages.ts'
import { rangeInPages } from './range.ts'
import { hasFilter } from './range-selection.ts'
import { CODE, GrpcError, unsupported } from './status.ts'

export function rangeStream(writer: StreamWriter<RangeStreamResponse>): StreamHandler<RangeRequest> {
  let hasRequest = false
  let wake: (() => void) | undefined
  const send = async (request: RangeRequest): Promise<void> => {
    const context = writer.context()
    for await (const part of rangeInPages(context, request)) {
      if (context.memory.isClosed) return
      if (!writer.send({ range_response: part })) await new Promise<void>((resolve) => (wake = resolve))
    }
    writer.end()
  }
  return {
    take(request) {
      if (hasRequest) throw new GrpcError(CODE.internal, 'RangeStream takes a single request.')
      hasRequest = true
      const isAscending = request.sort_target === SORT_TARGET.key && request.sort_order !== SORT_ORDER.descend
      if (!isAscending) throw unsupported('RangeStream does not support custom sort orders')
      if (hasFilter(request)) throw unsupported('RangeStream does not support revision filters')
      send(request).catch((error: unknown) => writer.end(error))
    },
    ended() {
      if (!hasRequest) writer.end(new GrpcError(CODE.internal, 'The request is missing.'))
    },
    drained: () => wake?.(),
    closed: () => wake?.(),
  }
}
