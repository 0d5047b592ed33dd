// The configuration of a node without what came after release 0.1.0, as programs of that time write it.
const LATER = new Set(['join', 'whenLost', 'upgrade', 'stateRepair', 'slowMs', 'scrubIntervalMs', 'backup'])

export const minimalConfig = (config) => Object.fromEntries(Object.entries(config).filter(([name]) => !LATER.has(name)))
