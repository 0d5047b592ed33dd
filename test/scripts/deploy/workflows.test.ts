// Lints the GitHub Actions workflows.
import { spawnSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { expect, it } from 'vitest'
import { programFor } from '../../support/programs.ts'

it('actionlint accepts the workflows', (context) => {
  const files = readdirSync('.github/workflows').map((name) => `.github/workflows/${name}`)
  expect(spawnSync(programFor(context, 'actionlint'), files, { encoding: 'utf8' })).toMatchObject({
    status: 0,
    stdout: '',
  })
})
