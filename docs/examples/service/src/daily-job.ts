// A job that runs once a day, on whichever instance asks first.
import { ClientError, type Client, type Lock } from 'quorate-client'

const CHECK_INTERVAL_MS = 60_000

/** Every instance checks every minute, so that a failure or a deployment does not skip a day. Returns the timer. */
export function startDailyJob(client: Client, name: string, onProblem: (problem: Error) => void): NodeJS.Timeout {
  function check() {
    const day = new Date().toISOString().slice(0, 10)
    // After a crash, the job may run again, so it must be safe to repeat.
    const summarize = (lock: Lock) => client.putJson('greeter/summary', { day, by: name }, { fence: lock })
    client.runOnce('greeter/summary', day, summarize, { onProblem }).catch((error: Error) => {
      // CLOSED means that this instance is shutting down. Another one runs the job.
      if (!(error instanceof ClientError && error.code === 'CLOSED')) onProblem(error)
    })
  }

  check()
  return setInterval(check, CHECK_INTERVAL_MS)
}
