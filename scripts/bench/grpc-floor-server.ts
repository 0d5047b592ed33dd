// A node:http2 server that responds to every gRPC call with a constant message. It measures the cost of node:http2
// alone, as an upper bound for gRPC throughput. It takes the port as its argument. etcd's clients accept the responses
// to KV.Put and KV.Range, and any HTTP/2 request shows that it is ready.
import { createServer, type ServerHttp2Stream } from 'node:http2'
import { FRAME_HEADER_BYTES, withLength } from '../../src/server/etcd/frames.ts'
import { PutResponse, RangeResponse } from '../../src/server/etcd/messages.ts'
import { encode } from '../../src/server/etcd/protobuf.ts'
import { BENCH_VALUE_BYTES, keyName } from './load/requests.ts'

const header = { cluster_id: 'f'.repeat(16), member_id: 'f'.repeat(16), revision: 100_000, raft_term: 1 }
const entry = {
  key: Buffer.from(keyName(0)),
  value: Buffer.alloc(BENCH_VALUE_BYTES, 'x'),
  create_revision: 1,
  mod_revision: 100_000,
  version: 10,
}
const PUT = withLength(encode(PutResponse, { header }, FRAME_HEADER_BYTES))
const RANGE = withLength(encode(RangeResponse, { header, kvs: [entry], count: 1 }, FRAME_HEADER_BYTES))

const HEADERS = { ':status': 200, 'content-type': 'application/grpc' }
/** The options that the real server uses (src/server/etcd/grpc-call.ts). */
const OPTIONS = { endStream: false, waitForTrailers: true, sendDate: false }

function sendStatus(this: ServerHttp2Stream): void {
  this.sendTrailers({ 'grpc-status': '0' })
}

/** A client that disconnects or cancels a call must not end the process. */
function ignore(): void {}

const server = createServer()
server.on('session', (session) => session.on('error', ignore).setLocalWindowSize(4 * 1_048_576))
server.on('stream', (stream: ServerHttp2Stream, headers) => {
  const response = headers[':path'] === '/etcdserverpb.KV/Range' ? RANGE : PUT
  stream.on('error', ignore)
  stream.on('wantTrailers', sendStatus)
  stream.on('end', () => {
    if (stream.closed || stream.destroyed) return
    stream.respond(HEADERS, OPTIONS)
    stream.end(response)
  })
  stream.resume()
})
server.listen(Number(process.argv[2]), '127.0.0.1')
