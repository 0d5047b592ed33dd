// An instance of every exported class, for copies.isolated.test.ts. Each case receives a client whose store has the key
// `a`, and the exports of that client's copy of the package.
export const INSTANCES = {
  Client: (client) => client,
  Entry: async (client) => (await client.page()).entries[0],
  GetResult: (client) => client.get('a'),
  ClientError: (client) => client.get('').catch((error) => error),
  TransportError: (_, copy) => new copy.TransportError('broken', ''),
  Cancellation: (_, copy) => new copy.Cancellation(),
}
