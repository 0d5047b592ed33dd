// A node configuration with only the fields of release 0.1.0, as applications written for it pass.
const LATER = new Set([
  'join',
  'whenLost',
  'upgrade',
  'stateRepair',
  'slowMs',
  'storeWaitMs',
  'shutdownDelayMs',
  'scrubIntervalMs',
  'backup',
])

export const minimalConfig = (config) => Object.fromEntries(Object.entries(config).filter(([name]) => !LATER.has(name)))
