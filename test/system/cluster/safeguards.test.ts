// Triggers each row of the table in docs/internals/safeguards.md on all three nodes, applies the remedy that the nodes
// name, and reads the data back. Nodes run in this process unless the fault needs one of their own.
import { execFile, execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, expect, it } from 'vitest'
import { nodeFileSystem } from '../../../src/storage/node-file-system.ts'
import { readSmallFile, replaceSmallFile } from '../../../src/storage/small-file.ts'
import { programFor } from '../../support/programs.ts'
import { BIN, LOCAL, RealCluster, until } from '../../support/real-cluster.ts'
import { changeMeta, changePointer, compactLog } from '../../support/state-files.ts'

const PAGE = fs.readFileSync(new URL('../../../docs/internals/safeguards.md', import.meta.url), 'utf8')
const ROWS = [...PAGE.split('\n## ')[1].matchAll(/^\| (.+?) \|/gm)].slice(1).map(([, name]) => name)
const KEYS = ['first', 'second', 'third']
const STATE = 'groups/0/state/1'
const SEGMENT = 'groups/0/log/0000000000000001.log'

const each = ({ nodes }, act) => Promise.all(nodes.map(act))
const pathOf = (node, name) => join(node.dataDir, name)
const remove = (path) => fs.rmSync(path, { recursive: true, force: true })
const filesOf = (node, directory, pattern) =>
  fs
    .readdirSync(pathOf(node, directory), { recursive: true })
    .filter((name) => pattern.test(name))
    .map((name) => join(node.dataDir, directory, name))

const stop = (cluster) => each(cluster, (node) => node.stop('SIGTERM'))
const logged = (node, pattern) =>
  until(
    () => `${pattern} in ${node.output.slice(-2_000)}`,
    () => pattern.exec(node.output.replaceAll('\\"', '"')) ?? undefined,
    100,
  )
const allLog = async (cluster, pattern) => (await each(cluster, (node) => logged(node, pattern)))[0]
const responds = (node, accepts, ...request) =>
  until(
    () => `${request.join(' ')}: ${node.output.slice(-2_000)}`,
    () =>
      node.http(...request).then(
        (response) => accepts(response) && response,
        () => false,
      ),
    100,
  )
const put = (node, key) => responds(node, ({ status }) => status < 300, 'PUT', `/v1/kv/${key}`, `value of ${key}`)

async function fill({ nodes }) {
  for (const key of KEYS) await put(nodes[0], key)
}

async function expectData(node) {
  for (const key of KEYS)
    expect((await responds(node, ({ status }) => status < 500, 'GET', `/v1/kv/${key}`)).text).toBe(`value of ${key}`)
}

async function allExit(cluster, code, pattern) {
  const match = await allLog(cluster, pattern)
  expect(await each(cluster, (node) => node.exit())).toEqual(cluster.nodes.map(() => code))
  return match
}

/** Stops all nodes, calls `change` for each, and starts them with these flags. */
async function restart(cluster, change, flags = []) {
  await stop(cluster)
  await each(cluster, change)
  for (const node of cluster.nodes) node.start(flags)
}

async function restartAsProcesses(cluster, flagsOf, env = {}) {
  await stop(cluster)
  for (const node of cluster.nodes) Object.assign(node, { bin: BIN }).start(flagsOf(node), env)
  await cluster.whole()
  for (const node of cluster.nodes) node.bin = LOCAL
}

const run = (args) =>
  new Promise((resolve) => execFile(process.execPath, [BIN, ...args], (error, stdout) => resolve({ error, stdout })))

async function runPrinted(command, ...more) {
  const { error, stdout } = await run([...command.split(' ').slice(1), ...more])
  expect(error).toBeNull()
  return stdout
}

/** Runs a restore command, and starts `node` on its result. Returns the nodes of the new cluster. */
async function restoreFor(node, command, flags = []) {
  const dataDir = `${node.dataDir}.new`
  await runPrinted(command.replace(' NEW ', ` ${dataDir} `))
  return [node.start(['--data-dir', dataDir, ...flags])]
}

async function recover(cluster) {
  const [printed] = await allLog(cluster, /quorate recover/)
  await stop(cluster)
  const advice = await runPrinted(printed, ...cluster.nodes.map(({ dataDir }) => dataDir))
  const [command, name] = /quorate restore .* --name (\w+) .*/.exec(advice)
  return restoreFor(cluster.node(name), command)
}

const peerOf = ({ args }) => args[args.indexOf('--peer-listen') + 1]
const asLost = (node) => `--data-dir NEW --name ${node.name} --peer-advertise ${peerOf(node)} --dead n1,n2,n3`

function changeSegment(node, change) {
  const bytes = fs.readFileSync(pathOf(node, SEGMENT))
  change(bytes)
  fs.writeFileSync(pathOf(node, SEGMENT), bytes)
}

/** Each gets a running cluster with data. It may return the nodes that must then serve the data; by default, all. */
const SCENARIOS = {
  async 'Lost lock'(cluster) {
    await each(cluster, (node) => remove(pathOf(node, 'LOCK')))
    await allLog(cluster, /locking the data directory again/)
    for (const { dataDir } of cluster.nodes) await until('the lock is back', () => fs.existsSync(`${dataDir}/LOCK`))
  },

  async 'Missing state file'(cluster) {
    // The databases have written no SSTable yet, so the deleted log is the only file with the records.
    await each(cluster, (node) =>
      until('a record is on disk', () =>
        fs.readFileSync(filesOf(node, STATE, /^records.*\.log$/)[0]).includes('value of'),
      ),
    )
    await each(cluster, (node) => filesOf(node, STATE, /LOCK$|^records.*\.log$/).forEach(remove))
    await allLog(cluster, /reopening and verifying[^]* serves http/)
    for (const { output } of cluster.nodes) expect(output).not.toContain('cannot be trusted')
  },

  async 'Repeated reopening'(cluster) {
    await each(cluster, async (node) => {
      for (let losses = 1; losses <= 4; losses++) {
        await until('the node has started', () => node.output.split(' serves http').length > losses, 100)
        remove(pathOf(node, `${STATE}/LOCK`))
      }
    })
    await allExit(cluster, 1, /Stop the job that changes .* and start the node again/)
    await cluster.whole()
  },

  async 'Lost files'(cluster) {
    await each(cluster, ({ dataDir }) => fs.symlinkSync(dataDir, `${dataDir}.link`))
    await restartAsProcesses(cluster, ({ dataDir }) => ['--data-dir', `${dataDir}.link`])
    await each(cluster, ({ dataDir }) => fs.unlinkSync(`${dataDir}.link`))
    // The repair proves that each node has checked its files without the link.
    await SCENARIOS['Lost lock'](cluster)
    await each(cluster, (node) => fs.renameSync(pathOf(node, 'groups'), pathOf(node, 'moved')))
    await allExit(cluster, 7, /Move back whatever was moved/)
    await restart(cluster, (node) => fs.renameSync(pathOf(node, 'moved'), pathOf(node, 'groups')))
  },

  async 'Damaged files of a working state'(cluster) {
    await each(cluster, async (node) => {
      await responds(node, ({ status }) => status === 200, 'GET', '/v1/backup')
      for (const log of filesOf(node, STATE, /\.log$/)) fs.truncateSync(log)
      expect((await node.http('GET', '/v1/backup')).status).toBe(503)
    })
    await allLog(cluster, /repaired the files of the state/)
    await each(cluster, (node) => responds(node, ({ status }) => status === 200, 'GET', '/v1/backup'))
    await restart(cluster, () => {})
  },

  async 'Corrupt state'(cluster) {
    await restart(cluster, (node) => compactLog(node.dataDir).then(() => remove(pathOf(node, `${STATE}/CURRENT`))))
    await allLog(cluster, /cannot be trusted[^]* serves http/)
    return recover(cluster)
  },

  async 'Repeated corruption'(cluster) {
    await restart(cluster, async (node) => {
      await compactLog(node.dataDir)
      const distrusted = { kind: 'verdict', reason: 'an earlier fault', state: 0, atMs: Date.now(), earlier: 'none' }
      await changePointer(node.dataDir, { distrusted })
      remove(pathOf(node, `${STATE}/CURRENT`))
    })
    await allExit(cluster, 7, /twice within 24 hours/)
    return recover(cluster)
  },

  async 'Distrust by an operator'(cluster) {
    const { url } = await cluster.leader()
    await each(cluster, ({ name }) => run(['member', 'distrust', name, '--endpoints', url]))
    await until('a state is replaced', () =>
      cluster.nodes.some(({ output }) => output.includes('installed a snapshot')),
    )
  },

  async 'Differing states'(cluster) {
    await restart(cluster, (node, nth) =>
      changeMeta(pathOf(node, STATE), ({ digest }) => ({ digest: { ...digest, history: { hi: 0, lo: nth } } })),
    )
    const { text } = await responds(
      cluster.nodes[0],
      ({ text }) => text.includes('STATES_DIFFER'),
      'PUT',
      '/v1/kv/k',
      '',
    )
    await each(cluster, expectData)
    const [command] = /quorate member distrust/.exec(text)
    const { url } = await cluster.leader()
    for (const node of await cluster.followers()) {
      await runPrinted(command, node.name, '--endpoints', url)
      await logged(node, /cannot be trusted[^]* serves http/)
    }
  },

  async 'Unreadable state file'(cluster) {
    // Reads of LevelDB's log fail for as long as the link leads to a directory.
    await restart(cluster, (node) => {
      const [log] = filesOf(node, STATE, /^records.*\.log$/)
      fs.renameSync(log, `${node.dataDir}.log`)
      fs.mkdirSync(`${node.dataDir}.target`)
      fs.symlinkSync(`${node.dataDir}.target`, log)
    })
    await allExit(cluster, 1, /cannot start/)
    await restart(cluster, ({ dataDir }) => {
      remove(`${dataDir}.target`)
      fs.renameSync(`${dataDir}.log`, `${dataDir}.target`)
    })
  },

  async 'Torn manifest'(cluster) {
    // The header of a record of 40 bytes, of which only the first two reached the disk.
    const torn = Buffer.concat([Buffer.of(1, 2, 3, 4, 40, 0, 1, 2, 9), Buffer.alloc(38)])
    await restart(cluster, (node) => fs.appendFileSync(filesOf(node, STATE, /^MANIFEST/)[0], torn))
  },

  async 'Torn log write'(cluster) {
    await restart(cluster, async (node) => {
      await compactLog(node.dataDir)
      changeSegment(node, (bytes) => bytes.fill(0, bytes.findLastIndex(Boolean) - 8))
    })
    await allLog(cluster, /removed an incomplete write/)
  },

  async 'Corrupt log'(cluster) {
    await put(cluster.nodes[0], 'later')
    await cluster.converged()
    await restart(cluster, (node) => changeSegment(node, (bytes) => bytes[bytes.indexOf('value of')]++), [
      '--when-lost',
      'rejoin',
    ])
    await allExit(cluster, 1, /cannot start: .* is damaged at offset/)
    return recover(cluster)
  },

  async 'Wrong directory'(cluster) {
    await restart(cluster, () => {}, ['--cluster-token', 'mistyped'])
    await allExit(cluster, 1, /OTHER_CLUSTER/)
    await cluster.whole()
  },

  async 'Older copy'(cluster) {
    // Every node remembers a later start of the others.
    await restart(cluster, async (node) => {
      node.bin = BIN
      const starts = await readSmallFile(nodeFileSystem, pathOf(node, 'starts'))
      for (const start of Object.values(starts.members)) start.number += 5
      await replaceSmallFile(nodeFileSystem, pathOf(node, 'starts'), starts)
    })
    // The last node may have no peer left to reject it.
    await until('the quorum is gone', () => cluster.nodes.filter((node) => node.isRunning).length < 2)
    const [, name] = await logged(
      cluster.nodes.find((node) => !node.isRunning),
      /remove the file "(\w+)" from each/,
    )
    await restart(cluster, (node) => remove(pathOf(node, name)))
  },

  async 'Unknown incarnation'(cluster) {
    const voters = { nodes: cluster.nodes }
    const leftover = Object.assign(await cluster.newcomer('n4'), { bin: LOCAL }).start()
    await leftover.ready()
    await until(
      'n4 has registered the voters',
      async () =>
        Object.keys((await readSmallFile(nodeFileSystem, pathOf(leftover, 'incarnations'))).members).length >= 3,
    )
    await leftover.stop()
    await restart(voters, ({ dataDir }) => remove(dataDir))
    await fill(voters)
    leftover.start()
    const [, name] = await allExit(voters, 7, /if so, stop (\w+), and start this node again/)
    await cluster.node(name).stop()
    return voters.nodes.map((node) => node.start())
  },

  async 'Earlier backups'(cluster) {
    const [first] = cluster.nodes
    const flags = ['--backup-to', join(dirname(first.dataDir), 'backups')]
    fs.mkdirSync(flags[1])
    await restart(cluster, () => {}, flags)
    await until(
      'a backup exists',
      async () => (await run(['backup', 'verify', '--quick', flags[1]])).error === null,
      500,
    )
    await restart(cluster, ({ dataDir }) => remove(dataDir), flags)
    const [, command] = await allExit(cluster, 1, /To recover that cluster, run "(.+?)"/)
    return restoreFor(first, `${command} ${asLost(first)}`)
  },

  async 'Fencing after a restore'(cluster) {
    const old = { nodes: cluster.nodes }
    const [first] = old.nodes
    await stop(old)
    const successor = Object.assign(await cluster.newcomer('n4'), { bin: LOCAL })
    await restoreFor(successor, `quorate restore ${first.dataDir} ${asLost(successor)} --accept-loss`)
    for (const node of old.nodes) node.start()
    await allExit(old, 7, /must not run again/)
    const [command] = await allExit({ nodes: [first.start()] }, 7, /quorate restore .* --copy --accept-loss/)
    await successor.stop()
    return restoreFor(first, `${command} --peer-advertise ${peerOf(first)}`, [
      '--name',
      'copy',
      '--initial-cluster',
      `copy=${peerOf(first)}`,
    ])
  },

  async 'Second restore of a lost cluster'(cluster) {
    await stop(cluster)
    await each(cluster, (node) => restoreFor(node, `quorate restore ${node.dataDir} ${asLost(node)} --accept-loss`))
    const stopped = () => cluster.nodes.filter(({ isRunning }) => !isRunning)
    await until('two nodes have exited', () => stopped().length === 2)
    await allExit({ nodes: stopped() }, 7, /only one of the two may serve/)
    return cluster.nodes.filter(({ isRunning }) => isRunning)
  },

  async 'Entry that cannot be applied'(cluster) {
    // Stands in for a release with a bug: staging a change of one key throws.
    const bug = `const { set } = Map.prototype
      Map.prototype.set = function (key, value) {
        if (key === 'poison' && value?.record !== undefined) throw new TypeError('a bug')
        return set.call(this, key, value)
      }`
    const file = `${cluster.nodes[0].dataDir}.cjs`
    fs.writeFileSync(file, bug)
    await restartAsProcesses(cluster, () => [], { NODE_OPTIONS: `--require ${file}` })
    // The last node may never learn that the entry was committed.
    await until('the quorum is gone', async () => {
      await Promise.allSettled(cluster.nodes.map((node) => node.http('PUT', '/v1/kv/poison?timeout=1s', 'x')))
      return cluster.nodes.filter((node) => node.isRunning).length < 2
    })
    await allExit({ nodes: cluster.nodes.filter((node) => !node.isRunning) }, 7, /install a fixed release/)
    await restart(cluster, () => {})
  },

  async 'Low disk space'(cluster, context) {
    const { bavail, bsize } = fs.statfsSync(cluster.nodes[0].dataDir)
    if (bavail * bsize >= 2 ** 40) context.skip('more space is free than the largest reserve')
    await restart(cluster, () => {}, ['--space-reserve', '1024GiB'])
    await each(cluster, async (node) => {
      await responds(node, ({ text }) => text.includes('NO_SPACE'), 'PUT', '/v1/kv/k', 'v')
      await responds(node, ({ status }) => status === 200, 'GET', '/health?exclude=NOSPACE')
      expect((await node.http('GET', '/readyz')).status).toBe(503)
      await expectData(node)
    })
    await restart(cluster, () => {})
  },

  async Stall(cluster, context) {
    if (process.platform !== 'linux') context.skip('the preloaded library needs Linux')
    const [library, delay] = ['so', 'delay'].map((suffix) => `${cluster.nodes[0].dataDir}.${suffix}`)
    const source = fileURLToPath(new URL('../../support/slow-disk.c', import.meta.url))
    execFileSync(programFor(context, 'cc'), ['-shared', '-fPIC', source, '-o', library, '-ldl'])
    await restartAsProcesses(cluster, () => [], { LD_PRELOAD: library, SLOW_DISK_FILE: delay })
    fs.writeFileSync(delay, '-1')
    await cluster.nodes[0].http('PUT', '/v1/kv/k', 'v')
    await each(cluster, (node) => responds(node, ({ text }) => text.includes('waiting for the disk'), 'GET', '/readyz'))
    fs.writeFileSync(delay, '0')
  },
}

// Closing checks for leaked ports, which it can count only when no other cluster is running.
const clusters = []
afterAll(() => Promise.all(clusters.map((cluster) => cluster.close())))

it('has a row for every scenario', () => expect(ROWS).toEqual(Object.keys(SCENARIOS)))

it.concurrent.for(ROWS)('%s on all nodes: the data is served again', async (row, context) => {
  const cluster = await RealCluster.create({ bin: LOCAL, flags: ['--log-segment-size', '4MiB'] })
  clusters.push(cluster)
  context.onTestFinished(() => stop(cluster))
  await cluster.whole()
  await fill(cluster)
  await cluster.converged()
  const nodes = (await SCENARIOS[row](cluster, context)) ?? cluster.nodes
  for (const node of nodes) {
    await expectData(node)
    await put(node, 'afterwards')
  }
})
