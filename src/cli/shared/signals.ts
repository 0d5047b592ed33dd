// The signals that request termination.

export const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT'] as const
export type StopSignal = (typeof STOP_SIGNALS)[number]

/**
 * Signals within this interval count as one, because npm and `timeout` forward a signal that the process group has
 * already received. A later signal is a second request.
 */
export const SAME_SIGNAL_MS = 500
