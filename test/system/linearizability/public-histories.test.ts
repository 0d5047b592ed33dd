// Runs the checker on published histories with known results: 102 Jepsen runs against etcd, and 6 runs of a string
// store.
import { describe, expect, test } from 'vitest'
import { checkHistory } from './checker.ts'
import { registerModel } from './models/register.ts'
import { stringStoreModel } from './models/string-store.ts'
import {
  holdsHistories,
  labelledHistories,
  readRegisterHistory,
  readStringStoreHistory,
  type HistoryFile,
} from './public-histories.ts'

const folder = process.env['QUORATE_HISTORIES']
const isAbsent = !holdsHistories(folder)
const files = isAbsent ? [] : labelledHistories(folder)
const expected = ({ isLinearizable }: HistoryFile): string => (isLinearizable ? 'linearizable' : 'not-linearizable')

const WHERE =
  'needs QUORATE_HISTORIES=<folder with etcd/, kv/ and labels.json> (test_data of github.com/anishathalye/porcupine)'

describe('the public histories', () => {
  test('are all present', (context) => {
    context.skip(isAbsent, WHERE)
    expect(files).toHaveLength(108)
    expect(files.filter(({ isLinearizable }) => isLinearizable)).toHaveLength(26)
  })

  test.each(files.filter(({ name }) => name.endsWith('.log')))('$name: a register, $isLinearizable', (file) => {
    expect(checkHistory(registerModel, readRegisterHistory(file.path)).verdict).toBe(expected(file))
  })

  test.each(files.filter(({ name }) => name.endsWith('.txt')))('$name: a string store, $isLinearizable', (file) => {
    expect(checkHistory(stringStoreModel, readStringStoreHistory(file.path)).verdict).toBe(expected(file))
  })
})
