// Lints and renders the Helm chart. scripts/try-kubernetes.sh installs it.
import { spawnSync } from 'node:child_process'
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { parseAllDocuments } from 'yaml'
import { SETTING_NAMES, variableOf } from '../../../src/server/config/settings.ts'
import { VERSION } from '../../../src/version.ts'
import { programFor } from '../../support/programs.ts'

const CHART = 'scripts/deploy/chart'
const EVERYTHING = [
  'tls.existingSecret=tls,tls.clientCertificates=true,accounts.enabled=true,networkPolicy.enabled=true',
  'backup.bucket=s3://b/p,backup.credentialsSecret=aws,backup.keySecret=key,storage.className=fast',
  'prometheus.podMonitor=true,prometheus.rules=true,prometheus.tokenSecret=monitor,prometheus.labels.team=a',
  'image.pullSecrets={pull},nodeSelector.disk=ssd,tolerations[0].key=a,priorityClassName=high,podAnnotations.a=b',
  'extraEnv[0].name=A,extraVolumes[0].name=v,extraVolumeMounts[0].name=v,service.annotations.a=b',
  'serviceAccount.create=true,serviceAccount.annotations.role=r,podLabels.team=a,extraContainers[0].name=proxy',
  'settings.listen=0.0.0.0:7700,settings.peer-listen=0.0.0.0:7701,zones.enabled=true',
  'spread.whenUnsatisfiable=DoNotSchedule,spread.minZones=3',
].join(',')

function run(program, args, env = process.env) {
  const { status, stdout, stderr } = spawnSync(program, args, { encoding: 'utf8', env })
  return { status, output: stdout + stderr }
}

const templateOnly = (context, ...flags) => run(programFor(context, 'helm'), ['template', 'quorate', CHART, ...flags])
const template = (context, ...flags) => templateOnly(context, '--set', 'openAccess=true', ...flags)
const valueOf = (manifest, variable) => new RegExp(`name: ${variable}\\n +value: (.+)`).exec(manifest)?.[1]

/** Returns the rendered resources by their kind. */
function render(context, values) {
  const documents = parseAllDocuments(template(context, '--set', values).output).map((document) => document.toJS())
  return Object.fromEntries(documents.map((document) => [document.kind, document]))
}

it.for(['openAccess=true', EVERYTHING])('passes helm lint with %s', (values, context) => {
  expect(run(programFor(context, 'helm'), ['lint', '--strict', CHART, '--set', values])).toMatchObject({ status: 0 })
})

it('is the source of docs/kubernetes.yaml: run scripts/deploy/render.sh after a change', (context) => {
  programFor(context, 'helm')
  expect(run('scripts/deploy/render.sh', ['--check'])).toEqual({ status: 0, output: '' })
})

it('keeps pods with full disks in the Service', (context) => {
  const { readinessProbe } = render(context, 'replicas=3').StatefulSet.spec.template.spec.containers[0]
  expect(readinessProbe.httpGet.path).toBe('/health?exclude=NOSPACE&stores')
})

it.for([
  'replicas=3',
  // --reuse-values keeps the values of an earlier chart, which lack this one.
  'openAccess=null',
  'tls.existingSecret=tls',
  'tls.existingSecret=tls,tls.clientCertificates=true,tls.mode=accept',
])('asks for a choice of access with %s', (values, context) => {
  const output = expect.stringMatching(/accounts\.enabled=true.*openAccess=true/)
  expect(templateOnly(context, '--set', values)).toEqual({ status: 1, output })
})

it.for([
  ['openAccess=true', '"yes"'],
  ['openAccess=true,accounts.enabled=true', '"yes"'],
  ['accounts.enabled=true', undefined],
  ['tls.existingSecret=tls,tls.clientCertificates=true', undefined],
])('accepts %s as the choice of access', ([values, openAccess], context) => {
  const { status, output } = templateOnly(context, '--set', values)
  expect([status, valueOf(output, 'QUORATE_OPEN_ACCESS')]).toEqual([0, openAccess])
})

it('prefers separate machines even without zones, in addition to the affinity in the values', (context) => {
  const preferred = 'preferredDuringSchedulingIgnoredDuringExecution'
  const affinityWith = (values) => render(context, values).StatefulSet.spec.template.spec.affinity
  const podAffinityTerm = { topologyKey: 'kubernetes.io/hostname', labelSelector: { matchLabels: { app: 'quorate' } } }
  const apart = { weight: 100, podAffinityTerm }
  expect(affinityWith('replicas=3')).toEqual({ podAntiAffinity: { [preferred]: [apart] } })
  expect(affinityWith(`affinity.nodeAffinity.a=b,affinity.podAntiAffinity.${preferred}[0].weight=1`)).toEqual({
    nodeAffinity: { a: 'b' },
    podAntiAffinity: { [preferred]: [{ weight: 1 }, apart] },
  })
  expect(affinityWith('spread.topologyKeys={rack}')).toEqual({})
})

it.for([
  ['spread.minZones=3', 3],
  ['spread.minZones=null', undefined],
])('sets the number of zones to wait for with %s', ([values, zones], context) => {
  const { spec } = render(context, `spread.whenUnsatisfiable=DoNotSchedule,${values}`).StatefulSet.spec.template
  expect(
    spec.topologySpreadConstraints.map(({ minDomains, nodeTaintsPolicy }) => [minDomains, nodeTaintsPolicy]),
  ).toEqual([
    [undefined, 'Honor'],
    [zones, 'Honor'],
  ])
})

it('has the version of the package', () => {
  expect(readFileSync(`${CHART}/Chart.yaml`, 'utf8')).toContain(`\nversion: ${VERSION}\nappVersion: ${VERSION}\n`)
  expect(readFileSync('scripts/deploy/restore-pod.yaml', 'utf8')).toContain(`image: quorate:${VERSION}\n`)
})

it('keeps the identity and the volumes of a cluster from the manifest of 0.13.0, with any replicas', (context) => {
  const released = readFileSync('scripts/release/try-kubernetes/kubernetes-0.13.0.yaml', 'utf8')
  const { output } = template(context, '--set', 'replicas=5')
  for (const variable of ['QUORATE_INITIAL_CLUSTER', 'QUORATE_PEER_ADVERTISE', 'QUORATE_CLUSTER_TOKEN'])
    expect(valueOf(output, variable)).toBe(valueOf(released, variable))
  expect(output).toContain(released.slice(released.indexOf('  volumeClaimTemplates:')))
  for (const immutable of [/ {2}serviceName:[^]*?Parallel/, / {2}selector:\n.*\n.*\n {2}template:/])
    expect(output).toContain(immutable.exec(released)[0])
})

it('lets Kubernetes neither delete a volume nor change a generated secret', (context) => {
  const { output } = template(context, '--set', 'accounts.enabled=true')
  expect(output).toMatch(/whenScaled: Retain\s+whenDeleted: Retain/)
  const secrets = output.split('\n---').filter((document) => document.includes('kind: Secret'))
  expect(secrets).toEqual(Array(2).fill(expect.stringContaining('immutable: true')))
})

it('sets only variables that Quorate knows', (context) => {
  const variables = template(context, '--set', EVERYTHING).output.match(/(?<=name: )QUORATE_\w+/g)
  const ofCli = ['ENDPOINTS', 'CA_FILE', 'CERT_FILE', 'KEY_FILE', 'TOKEN', 'TOKEN_FILE']
  const known = new Set([...SETTING_NAMES, 'peer-secret', ...ofCli].map(variableOf))
  expect(variables.length).toBeGreaterThan(15)
  expect(variables.filter((variable) => !known.has(variable))).toEqual([])
})

const FROM_LABEL = { valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } } }

it.for([
  ['replicas=3', []],
  ['zones=null', []],
  ['zones.enabled=true', [FROM_LABEL]],
  ['zones.enabled=true,extraEnv[0].name=A,settings.leader-zones=a', [FROM_LABEL]],
  ['zones.enabled=true,settings.zone=a', [{ value: 'a' }]],
  ['zones.enabled=true,extraEnv[0].name=QUORATE_ZONE,extraEnv[0].value=b,extraEnv[1].name=A', [{ value: 'b' }]],
])('sets the zone at most once with %s', ([values, expected], context) => {
  const { env } = render(context, values).StatefulSet.spec.template.spec.containers[0]
  expect(env.filter(({ name }) => name === 'QUORATE_ZONE')).toMatchObject(expected)
})

it('passes large numbers to the node as digits', (context) => {
  const { output } = template(context, '--set-json', 'settings={"history-revisions":2000000}')
  expect(valueOf(output, 'QUORATE_HISTORY_REVISIONS')).toBe('"2000000"')
})

it('gives the pods their account, labels, containers and addresses, and keeps the selector', (context) => {
  const { ServiceAccount, StatefulSet } = render(context, EVERYTHING)
  expect(ServiceAccount.metadata).toEqual({ name: 'quorate', annotations: { role: 'r' } })
  expect(StatefulSet.spec.selector).toEqual({ matchLabels: { app: 'quorate' } })
  const env = expect.arrayContaining([{ name: 'QUORATE_LISTEN', value: '0.0.0.0:7700' }])
  expect(StatefulSet.spec.template).toMatchObject({
    metadata: { labels: { app: 'quorate', team: 'a' } },
    spec: {
      serviceAccountName: 'quorate',
      serviceAccount: 'quorate',
      containers: [{ name: 'quorate', env }, { name: 'proxy' }],
    },
  })
})

it.for([
  ['serviceAccount.name=mine', 'mine'],
  ['replicas=3', undefined],
  // --reuse-values keeps the values of an earlier chart, which lack these.
  ['serviceAccount=null,podLabels=null,extraContainers=null', undefined],
])('creates no service account with %s', ([values, name], context) => {
  const { ServiceAccount, StatefulSet } = render(context, values)
  expect([ServiceAccount, StatefulSet.spec.template.spec.serviceAccountName]).toEqual([undefined, name])
})

it('scrapes the stores with the same credentials as main, and keeps their label', (context) => {
  const [main, stores] = render(context, EVERYTHING).PodMonitor.spec.podMetricsEndpoints
  const relabelings = main.relabelings.filter(({ targetLabel }) => targetLabel !== 'store')
  expect(stores).toEqual({ ...main, params: { stores: ['true'] }, relabelings })
})

it('has a hook that can start before any other resource exists, as Argo CD requires', (context) => {
  const { serviceAccountName, volumes, containers } = render(context, EVERYTHING).Job.spec.template.spec
  const variables = containers[0].env.flatMap(({ valueFrom }) => valueFrom?.secretKeyRef ?? [])
  expect(serviceAccountName).toBeUndefined()
  expect([...volumes.map(({ secret }) => secret), ...variables]).toMatchObject([{ optional: true }, { optional: true }])
})

it('creates no Secret if all secrets exist already', (context) => {
  const values = 'peerSecret.existingSecret=mine,accounts.enabled=true,accounts.existingSecret=mine'
  const { status, output } = template(context, '--set', values)
  expect(status).toBe(0)
  expect(output).not.toContain('kind: Secret')
})

it.for([
  ['replicas=2', 'replicas must be at least initialMembers'],
  ['initialMembers=1', 'cannot grow'],
  ['initialMembers=2', 'initialMembers'],
  ['replica=5', 'replica'],
  ['settings.initial-cluster=a', 'managed by the chart'],
  ['settings.open-access=yes', 'managed by the chart'],
  ['openAccess=no', 'openAccess'],
  ['spread.minZones=3', 'needs spread.whenUnsatisfiable'],
  ['spread.minZones=3,spread.whenUnsatisfiable=DoNotSchedule,spread.topologyKeys={rack}', 'in spread.topologyKeys'],
  ['settings.listen=0.0.0.0:80', 'must use port 7700'],
  ['podLabels.app=a', 'managed by the chart'],
  ['serviceAccount.annotations.a=b', 'needs serviceAccount.create'],
  ['backup.bucket=s3://b,backup.existingClaim=c', 'only one of'],
  ['accounts.existingSecret=mine', 'needs accounts.enabled'],
  ['tls.clientCertificates=true', 'needs tls.existingSecret'],
  ['accounts.enabled=true,prometheus.podMonitor=true', 'needs prometheus.tokenSecret'],
])('rejects %s', ([values, reason], context) => {
  expect(template(context, '--set', values)).toEqual({ status: 1, output: expect.stringContaining(reason) })
})

function check(members, replicas, running = replicas) {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-chart-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const list = JSON.stringify({ members: members?.map((number) => ({ name: `kv-${number}` })) })
  writeFileSync(join(directory, 'quorate'), `#!/bin/sh\necho '${list}'\n`)
  chmodSync(join(directory, 'quorate'), 0o755)
  const env = { PATH: directory, STATEFUL_SET: 'kv', REPLICAS: String(replicas), RUNNING_REPLICAS: String(running) }
  return run(process.execPath, [`${CHART}/files/shrink-check.mjs`], env)
}

describe('the check before an upgrade', () => {
  it('names the members whose pods would be deleted', () => {
    const output = expect.stringContaining('quorate member remove kv-3 kv-10\n')
    expect(check([0, 1, 2, 3, 10], 3)).toEqual({ status: 1, output })
  })

  it('rejects fewer replicas while the members cannot be listed', () => {
    expect(check(undefined, 3, 5)).toEqual({ status: 1, output: expect.stringContaining('cannot be listed') })
  })

  it.each([3, 5])('allows %i replicas for three members', (replicas) => {
    expect(check([0, 1, 2], replicas)).toEqual({ status: 0, output: '' })
  })
})

const sourcesOf = ({ StatefulSet }) =>
  StatefulSet.spec.template.spec.volumes.find(({ name }) => name === 'jwt').projected.sources.flatMap(Object.keys)

it('mounts the JWT issuers, and a service account token only if one of them needs it', (context) => {
  const issuer = 'jwt.issuers[0].issuer=i,jwt.issuers[0].audience=a,jwt.issuers[0].rules[0].account=k8s.{sub}'
  const withFile = render(context, `${issuer},jwt.files.keys=text`)
  expect(withFile.ConfigMap.data).toEqual({
    'issuers.json': '[{"audience":"a","issuer":"i","rules":[{"account":"k8s.{sub}"}]}]',
    keys: 'text',
  })
  expect(sourcesOf(withFile)).toEqual(['configMap'])
  expect(sourcesOf(render(context, `${issuer},jwt.issuers[0].tokenFile=token`))).toContain('serviceAccountToken')
  expect(valueOf(template(context, '--set', issuer).output, 'QUORATE_JWT_ISSUERS_FILE')).toBe('/jwt/issuers.json')
  expect(sourcesOf(render(context, `${issuer},jwt.issuers[0].caFile=ca.crt`))).toEqual(['configMap', 'configMap'])
  const withList = render(context, issuer.replace('audience=a', 'audience={a,b}'))
  expect(withList.ConfigMap.data['issuers.json']).toContain('"audience":["a","b"]')
  for (const field of ['matches.a=b', 'account=admin', 'account=a{sub}'])
    expect(template(context, '--set', `${issuer},jwt.issuers[0].rules[0].${field}`).status).toBe(1)
})
