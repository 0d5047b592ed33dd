// Parses NDJSON response bodies.
import { LineSplitter } from '../../lib/lines.ts'

/** Yields the parsed objects, one array per received chunk. Throws if the stream ends in the middle of a line. */
export async function* linesOf<T>(response: Response): AsyncGenerator<T[]> {
  if (response.body === null) return
  const reader = response.body.getReader()
  const splitter = new LineSplitter()
  const decoder = new TextDecoder()
  try {
    for (;;) {
      const { done, value } = await reader.read()
      if (done) break
      const lines = splitter.push(value).map((line) => decoder.decode(line))
      const objects = lines.filter((line) => line !== '').map((line) => JSON.parse(line) as T)
      if (objects.length > 0) yield objects
    }
    if (splitter.pendingBytes > 0) throw new Error('The stream was interrupted.')
  } finally {
    await reader.cancel().catch(() => {})
  }
}
