// Tests hand-written configurations for `startNode`.
import { expect, it } from 'vitest'
import { completeConfig, ConfigError, loadConfig } from '../../../src/server/config/index.ts'
import { minimalConfig } from '../../support/minimal-config.ts'

const flags = { name: 'n1', 'data-dir': 'data', 'initial-cluster': 'n1=127.0.0.1:7701' }
const { config } = loadConfig({ flags, env: {} })

const first = minimalConfig(config)

it('uses the defaults for fields added after release 0.1.0', () => {
  expect(first).not.toHaveProperty('whenLost')
  expect(completeConfig(first)).toEqual(config)
  expect(completeConfig({ ...first, join: undefined, slowMs: undefined })).toEqual(config)
})

it('keeps the given values', () => {
  const given = {
    ...config,
    join: ['127.0.0.1:1'],
    whenLost: 'rejoin',
    slowMs: 0,
    clusterToken: '',
    backup: { to: 'x' },
  }
  expect(completeConfig(given)).toEqual(given)
})

it('names missing fields that have no default', () => {
  expect(() => completeConfig({ dataDir: 'data', listen: config.listen })).toThrow(ConfigError)
  expect(() => completeConfig({ ...first, name: undefined, peerListen: undefined })).toThrow(
    'the node configuration is missing name, peerListen; use loadConfig to create a complete one',
  )
})
