// Migrates a running cluster from HTTP to HTTPS and rotates its certificates. No client request may fail.
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from 'node:tls'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { Client } from '../../../src/client/index.ts'
import { CertificateAuthority } from '../../../src/server/tls/issue.ts'
import { LOCAL, RealCluster, until } from '../../support/real-cluster.ts'
import { WriteLoad } from '../../support/write-load.ts'

const authority = await CertificateAuthority.create('Quorate test')
const issue = (name) => authority.issue({ name, hosts: ['127.0.0.1'] })

let folder
let cluster
beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-https-'))
  cluster = await RealCluster.start({ bin: LOCAL })
})
afterAll(async () => {
  await cluster.close()
  await rm(folder, { recursive: true, force: true })
})

/** Performs a rolling restart. */
async function restartWith(...flags) {
  for (const node of cluster.nodes) {
    expect(await node.stop('SIGTERM')).toBe(0)
    await node.start(flags).ready()
  }
}

const shownName = (url) =>
  new Promise((resolve, reject) => {
    const { hostname: host, port } = new URL(url)
    const socket = connect({ host, port: Number(port), ca: authority.cert }, () => {
      resolve(socket.getPeerCertificate().subject.CN)
      socket.destroy()
    })
    socket.on('error', reject)
  })

const logged = (text) =>
  until(`all nodes log "${text}"`, () => cluster.nodes.every(({ output }) => output.includes(text)))

it('http, then both, then https only: no write is lost, rejected or applied twice', async () => {
  const [certFile, keyFile] = [join(folder, 'cert.pem'), join(folder, 'key.pem')]
  const first = await issue('first')
  await writeFile(certFile, first.cert)
  await writeFile(keyFile, first.key)
  const files = ['--tls-cert', certFile, '--tls-key', keyFile]
  const secureUrls = cluster.urls.map((url) => url.replace('http:', 'https:'))
  const tls = { ca: authority.cert }

  const overHttp = new WriteLoad(cluster.urls, 4, 5)
  await restartWith(...files)
  const overHttps = new WriteLoad(secureUrls, 4, 5, { tls })
  await until('writes over https succeed', () => overHttps.acknowledgedCount > 50)
  await overHttp.stop()

  const second = await issue('second')
  await writeFile(certFile, second.cert.slice(0, 200))
  await logged('cert.pem is incomplete')
  await writeFile(certFile, second.cert)
  await logged('key.pem does not contain the key of the certificate')
  expect(await Promise.all(secureUrls.map(shownName))).toEqual(['first', 'first', 'first'])
  await writeFile(keyFile, second.key)
  await logged('reloaded the certificate files')
  expect(await Promise.all(secureUrls.map(shownName))).toEqual(['second', 'second', 'second'])

  await restartWith(...files, '--tls', 'require')
  const count = overHttps.acknowledgedCount
  await until('writes go on', () => overHttps.acknowledgedCount > count + 50)
  await overHttps.stop()
  for (const load of [overHttp, overHttps]) {
    expect([load.refusedCount, load.unknownCount]).toEqual([0, 0])
    expect(load.acknowledgedCount).toBeGreaterThan(50)
  }
  expect(await overHttps.contradictions(secureUrls)).toEqual([])
  await using late = new Client({ endpoints: cluster.urls, timeoutMs: 500 })
  await expect(late.get('a')).rejects.toMatchObject({ code: 'NOT_READY', details: { needs: 'https' } })
  await using client = new Client({ endpoints: secureUrls, tls })
  expect((await client.cluster()).members.map(({ url }) => url)).toEqual(secureUrls)
  expect(Number((await client.get(overHttp.firstKey)).text())).toBeGreaterThan(0)
})
