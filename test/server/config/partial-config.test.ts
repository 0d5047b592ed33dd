// Tests hand-written configurations for `startNode`.
import { expect, it } from 'vitest'
import { completeConfig, ConfigError, loadConfig } from '../../../src/server/config/index.ts'

const flags = { name: 'n1', 'data-dir': 'data', 'initial-cluster': 'n1=127.0.0.1:7701' }
const { config } = loadConfig({ flags, env: {} })

const { name, dataDir, listen, peerListen, peerAdvertise, initialCluster } = config
const first = { name, dataDir, listen, peerListen, peerAdvertise, initialCluster }

it('uses the defaults for omitted fields', () => {
  const expected = { ...config, advertise: undefined, openAccess: undefined, allowedOrigins: undefined }
  expect(completeConfig(first)).toEqual(expected)
  expect(completeConfig({ ...first, join: undefined, slowMs: undefined })).toEqual(expected)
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
