// Tests that a node, its stores and the CLI reach a bucket with only a role. STS and S3 are mocks on loopback.
import { expect, it, onTestFinished } from 'vitest'
import { MockIssuer } from '../../backup/schedule/mock-issuer.ts'
import { MockS3, REGION } from '../../backup/schedule/mock-s3.ts'
import { temporaryDirectory } from '../../backup/schedule/test-source.ts'
import { BIN, until } from '../../support/real-cluster.ts'
import { run } from '../../support/releases.ts'
import { StoreCluster } from '../../support/store-cluster.ts'

const BUCKET = 's3://backups/roles'

it('backs up with web identity, and restarts while STS is down', async () => {
  const s3 = await MockS3.start()
  const sts = await MockIssuer.start(s3)
  sts.reusesCredentials = true
  const env = {
    ...Object.fromEntries(Object.keys(process.env).flatMap((name) => (name.startsWith('AWS_') ? [[name, '']] : []))),
    ...sts.variables('web identity'),
    HOME: temporaryDirectory(),
    AWS_REGION: REGION,
    AWS_ENDPOINT_URL_S3: s3.endpoint,
  }
  const cluster = await StoreCluster.create({ nodes: 1, flags: ['--backup-to', BUCKET, '--backup-log-every', '1s'] })
  onTestFinished(() => cluster.close())
  const [node] = cluster.machines
  await node.start([], env).ready()
  const orders = await cluster.createStore('orders', { on: ['n1'] })
  await cluster.waitFor('orders', ({ backup }) => typeof backup?.baseAgeMs === 'number')
  await until('main is backed up', async () => typeof (await node.status())?.backup?.baseAgeMs === 'number')
  const { stdout } = await run(process.execPath, [BIN, 'backup', 'list', BUCKET, '--store', 'orders', '--json'], {
    env,
  })
  expect(JSON.parse(stdout).clusters).toMatchObject([{ bases: [expect.anything()] }])
  await node.stop('SIGTERM')

  // STS accepts requests, but never responds.
  sts.fault = () => 'served'
  const requestsBefore = sts.requests
  await node.start([], env).ready()
  await cluster.ready('orders')
  await until('both stores wait for STS', () => sts.requests >= requestsBefore + 2)
  await cluster.put(orders, 'n1', 'key', 'value')
  expect(await node.stop('SIGTERM')).toBe(1)
  expect(node.output).toContain('could not add its last writes to the backups')
  expect(node.output).not.toContain(sts.token)
})
