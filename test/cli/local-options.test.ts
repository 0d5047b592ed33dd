// Tests the `quorate worker` flags for local map outputs.
import { Command } from 'commander'
import { expect, test } from 'vitest'
import { localOptionsOf, withLocalOptions } from '../../src/cli/mapreduce/local-options.ts'

function parse(...argv: readonly string[]) {
  const command = withLocalOptions(new Command())
    .exitOverride()
    .configureOutput({ writeErr() {} })
  return localOptionsOf(command.parse([...argv], { from: 'user' }).opts())
}

test('map outputs are in the shared directory by default', () => {
  expect(parse()).toBeUndefined()
  expect(parse('--local-dir', 'x', '--listen', '10.0.0.5:7800', '--advertise', 'http://worker:80/')).toEqual({
    folder: 'x',
    listen: { host: '10.0.0.5', port: 7_800 },
    url: 'http://worker',
  })
})

test.each([
  [['--listen', '10.0.0.5:7800'], '--listen requires --local-dir'],
  [['--advertise', 'http://worker:7800'], '--advertise requires --local-dir'],
  [['--local-dir', 'x', '--listen', '0.0.0.0:7800'], '--listen on all interfaces requires --advertise'],
  [['--local-dir', 'x', '--listen', '7800'], 'It must be host:port'],
  [['--local-dir', 'x', '--advertise', 'worker'], 'It must be a URL'],
])('%j is rejected with a reason', (argv, message) => {
  expect(() => parse(...argv)).toThrow(message)
})
