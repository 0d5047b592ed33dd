// Tests that the result is published atomically, even if masters die in the process.
import { mkdirSync, readdirSync, renameSync, writeFileSync } from 'node:fs'
import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { publishResult, removeWork } from '../../src/mapreduce/publish-result.ts'
import { directoryWith } from './temp-directory.ts'

const JOB = { work: '.result.1', out: 'result' }
const OUTPUTS = ['reduce-00000.1-1', 'reduce-00001.1-2']
const workFiles = (names) => Object.fromEntries(names.map((name) => [join(JOB.work, name), name]))

test.each([
  ['at the beginning', () => {}],
  ['between two files', (work) => renameSync(join(work, OUTPUTS[0]), join(work, 'result', 'part-00001'))],
  [
    'before the last step',
    (work) => {
      for (const [at, name] of OUTPUTS.entries())
        renameSync(join(work, name), join(work, 'result', `part-0000${at + 1}`))
    },
  ],
])('a new master completes the result after another died %s', async (_, die) => {
  const folder = directoryWith(workFiles([...OUTPUTS, 'reduce-00000.1-7']))
  mkdirSync(join(folder, JOB.work, 'result'))
  die(join(folder, JOB.work))
  await publishResult(folder, JOB, OUTPUTS)
  expect(readdirSync(join(folder, 'result'))).toEqual(['part-00001', 'part-00002'])
  // The previous master published the result but died before recording it.
  await publishResult(folder, JOB, OUTPUTS)
  expect(readdirSync(join(folder, 'result'))).toHaveLength(2)
})

test('a replaced master and its successor running concurrently publish one result', async () => {
  for (let round = 0; round < 50; round++) {
    const names = Array.from({ length: 20 }, (_, at) => `reduce-${at}.1-1`)
    const folder = directoryWith(workFiles(names))
    await Promise.all([publishResult(folder, JOB, names), publishResult(folder, JOB, names)])
    expect(readdirSync(join(folder, 'result'))).toHaveLength(20)
  }
})

test('a master can start at any step of its predecessor', async () => {
  for (let round = 0; round < 50; round++) {
    const folder = directoryWith(workFiles(OUTPUTS))
    const publishAfter = async (steps) => {
      for (let step = 0; step < steps; step++) await stat(folder)
      await publishResult(folder, JOB, OUTPUTS)
    }
    await Promise.all([0, 1, 2, 3, 4, 5].map(publishAfter))
    expect(readdirSync(join(folder, 'result'))).toEqual(['part-00001', 'part-00002'])
  }
})

test('a result with deleted files is not reported as complete', async () => {
  const folder = directoryWith(workFiles(OUTPUTS.slice(1)))
  await expect(publishResult(folder, JOB, OUTPUTS)).rejects.toThrow('files are missing from .result.1')
  expect(readdirSync(folder)).toEqual([JOB.work])
})

test('a work directory that cannot be removed is reported', async () => {
  const folder = directoryWith({ file: '' })
  expect(await removeWork(folder, { work: '.result.1' })).toEqual({})
  expect(await removeWork(folder, { work: 'file/below' }, 0)).toEqual({
    leftover: expect.stringMatching(/^file\/below cannot be removed: ENOTDIR/),
  })
})

test('an output directory created in the meantime is not replaced', async () => {
  const folder = directoryWith({ ...workFiles(OUTPUTS), 'result/mine': 'mine' })
  await expect(publishResult(folder, JOB, OUTPUTS)).rejects.toThrow('The result is in .result.1/result')
  expect(readdirSync(join(folder, 'result'))).toEqual(['mine'])
  writeFileSync(join(folder, 'file'), '')
  await expect(publishResult(folder, { ...JOB, out: 'file' }, OUTPUTS)).rejects.toThrow(
    'file was created while the job was running',
  )
})
