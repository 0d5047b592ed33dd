/** The deadline of every wait for a condition. It only detects a hang, so it suits a slow, busy machine. */
export const WAIT_MS = 90_000
