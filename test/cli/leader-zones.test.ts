// `transfer-leader` says when `--leader-zones` will undo it.
import { expect, onTestFinished, test } from 'vitest'
import { LOCAL, RealCluster, until } from '../support/real-cluster.ts'
import { run } from './data-harness.ts'

test('a transfer to a worse zone is obeyed, with a note', async () => {
  const cluster = await RealCluster.create({ bin: LOCAL })
  onTestFinished(() => cluster.close())
  for (const [at, node] of cluster.nodes.entries()) node.start(['--zone', 'abc'[at], '--leader-zones', 'a,b'])
  await cluster.whole()
  const quorate = (...args) => run([...args, '--endpoints', cluster.urls.join(), '--timeout', '60s'])
  const transfer = async (...to) => {
    const { stderr } = await until('it succeeds', () =>
      quorate('transfer-leader', ...to).then((one) => one.exitCode === 0 && one),
    )
    return stderr
  }
  expect(await transfer('n1')).toBe('')
  expect(await transfer()).toMatch(/preferred voter \(n1\)/)
  expect(await transfer('n2')).toMatch(
    /^note: --leader-zones will undo this transfer once a preferred voter \(n1\) has/,
  )
  expect(await transfer('n3')).toMatch(/\(n1, n2\) has/)
})
