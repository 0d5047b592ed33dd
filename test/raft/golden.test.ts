// Runs the golden scripts and compares their output. --update rewrites them; review the diff before committing it.
import { readdirSync, readFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { runScript } from './support/script.ts'

const directory = new URL('golden/', import.meta.url)
const names = readdirSync(directory).filter((name) => name.endsWith('.txt'))

describe('golden scripts', () => {
  test.each(names)('%s', async (name) => {
    const script = readFileSync(new URL(name, directory), 'utf8')
    await expect(runScript(script)).toMatchFileSnapshot(`golden/${name}`)
  })
})
