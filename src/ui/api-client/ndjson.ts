// Parses NDJSON response bodies.

/** Yields the parsed objects, one array per received chunk. Throws if the stream ends in the middle of a line. */
export async function* linesOf<T>(response: Response): AsyncGenerator<T[]> {
  if (response.body === null) return
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader()
  let rest = ''
  try {
    for (;;) {
      const { done, value } = await reader.read()
      if (done) break
      const lines = (rest + value).split('\n')
      rest = lines.pop()!
      const objects = lines.filter((line) => line !== '').map((line) => JSON.parse(line) as T)
      if (objects.length > 0) yield objects
    }
    if (rest !== '') throw new Error('The stream was interrupted.')
  } finally {
    await reader.cancel().catch(() => {})
  }
}
