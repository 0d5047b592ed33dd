// Runs the cleanups of after-file.ts. Test files share processes, so whatever one leaves running disturbs the next.
import { afterAll } from 'vitest'
import { afterFile } from './after-file.ts'

afterAll(() => Promise.all(afterFile.splice(0).map((cleanUp) => cleanUp())))
