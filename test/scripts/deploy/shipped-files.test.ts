// Checks the access and the secrets of docker-compose.yml and docs/kubernetes.yaml. scripts/try-compose.sh and
// scripts/try-kubernetes.sh run these files.
import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { parse, parseAllDocuments } from 'yaml'

const { services } = parse(readFileSync('docker-compose.yml', 'utf8'), { merge: true })
const manifest = readFileSync('docs/kubernetes.yaml', 'utf8')

const resourcesOf = (text) => parseAllDocuments(text).map((document) => document.toJS())
const podOf = (text) => resourcesOf(text).find(({ kind }) => kind === 'StatefulSet').spec.template.spec

it.each(Object.keys(services))(
  'Compose opens %s only on loopback, and gives it the shared, generated secret',
  (name) => {
    const { environment, ports, volumes } = services[name]
    expect(ports.filter((port) => !port.startsWith('127.0.0.1:'))).toEqual([])
    expect(volumes).toContain('secret:/secret')
    expect(environment).toMatchObject({
      QUORATE_OPEN_ACCESS: 'yes',
      QUORATE_PEER_SECRET: expect.stringMatching(/^\$\{QUORATE_PEER_SECRET-\}$/),
      QUORATE_GENERATED_SECRET_FILE: '/secret/peer-secret',
    })
  },
)

it('kubernetes.yaml contains no Secret, and makes no choice of access', () => {
  expect(resourcesOf(manifest).map(({ kind }) => kind)).not.toContain('Secret')
  expect(podOf(manifest).containers[0].env.filter(({ name }) => /ACCESS|TOKEN/.test(name))).toEqual([])
})

it('the lines to uncomment in kubernetes.yaml are variables, whose files the pod has', () => {
  const { containers, volumes } = podOf(manifest.replaceAll('# - {', '- {'))
  const { mountPath } = containers[0].volumeMounts.find(({ name }) => name === 'secrets')
  const { sources } = volumes.find(({ name }) => name === 'secrets').projected
  const [adminToken, otherSecret] = sources.map(({ secret }) => `${mountPath}/${secret.items[0].path}`)
  expect(Object.fromEntries(containers[0].env.map(({ name, value }) => [name, value]))).toMatchObject({
    QUORATE_OPEN_ACCESS: 'yes',
    QUORATE_ADMIN_TOKEN_FILE: adminToken,
    QUORATE_TOKEN_FILE: adminToken,
    QUORATE_OTHER_PEER_SECRET_FILE: otherSecret,
  })
})
