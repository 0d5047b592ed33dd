// Confines an unexpected exception to the client connection in which it occurs.
import { IncomingMessage } from 'node:http'
import { Socket, type Server } from 'node:net'
import { containEvents } from '../../../lib/contain.ts'

/** Reports the error and closes the connection. */
export type AbortConnection = (socket: Socket, error: unknown) => void

/** Catches exceptions in the server's connection events. Exceptions in other events, such as `listening`, propagate. */
export function containServer(server: Server, abort: AbortConnection): void {
  containEvents(server, (error, args) => {
    const [first] = args
    const socket = first instanceof IncomingMessage ? first.socket : args.find((arg) => arg instanceof Socket)
    if (socket === undefined) throw error
    abort(socket, error)
  })
}
