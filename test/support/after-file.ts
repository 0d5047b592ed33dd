// Cleanups that run after the current test file. Unlike `afterAll`, they can be added from within a test or a hook.
export const afterFile: (() => Promise<void>)[] = []
