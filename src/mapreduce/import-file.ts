// Imports a user's module. The build keeps this file out of the CLI's bundle, because code from V8's code cache cannot
// use `import()`.
import { pathToFileURL } from 'node:url'

export const importFile = (path: string): Promise<unknown> => import(pathToFileURL(path).href)
