// Live settings. `quorate put greeter/settings/greeting Hi` changes the greeting on every instance.
import type { Client, Settings } from 'quorate-client'

const DEFAULTS = { greeting: 'Hello', uppercase: false }

export type GreeterSettings = Settings<typeof DEFAULTS>

export function openSettings(client: Client, onProblem: (problem: Error) => void): Promise<GreeterSettings> {
  // With fallbackToDefaults, an instance can start during an outage. Omit it if your defaults could do harm.
  return client.settings('greeter/settings/', DEFAULTS, { fallbackToDefaults: true, onProblem })
}
