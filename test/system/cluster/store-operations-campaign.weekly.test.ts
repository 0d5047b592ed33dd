// The operations campaign: runs the procedures of the manual in random order on real processes, while clients write and
// machines go down. See operations/README.md.
import { writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { env } from 'node:process'
import { expect, it, onTestFailed, onTestFinished } from 'vitest'
import { Prng } from '../../../src/lib/prng.ts'
import { printResult } from '../../support/scale.ts'
import { IS_SEED_GIVEN, seedsOr } from '../../support/seed.ts'
import { StoreCluster } from '../../support/store-cluster.ts'
import { Operator } from './operations/operator.ts'
import { PROCEDURES, shuffled } from './operations/procedures.ts'
import { recover, storeFindings } from './operations/recovery.ts'
import { Site } from './operations/site.ts'

const ROUNDS = IS_SEED_GIVEN ? 2 : 1
/** Only detects a hang. Every wait has a limit of its own. */
const TIMEOUT_MS = 900_000 * ROUNDS

it.each(seedsOr(1))(
  'seed %i: every procedure reaches its goal, loses no write, and leaves healthy stores',
  async (seed) => {
    const [trace, startMs] = [[], performance.now()]
    const log = (line: string): void => {
      trace.push(`${new Date().toISOString().slice(11, 23)} ${line}`)
      if (env['TRACE'] === '1') printResult(trace.at(-1))
    }
    const site = new Site(await StoreCluster.start({ nodes: 4 }), log)
    const operator = new Operator(site)
    onTestFinished(async () => {
      await Promise.all(operator.ledgers.map((ledger) => ledger.stop()))
      await site.close()
    })
    onTestFailed(() => {
      const file = join(tmpdir(), `quorate-operations-${seed}.log`)
      writeFileSync(file, site.logs)
      printResult(`SEED=${seed} failed. The logs of the machines are in ${file}\n${trace.join('\n')}`)
    })

    const order = new Prng(`operations ${seed}`)
    const steps = Array.from({ length: ROUNDS }, () => shuffled(order, Object.keys(PROCEDURES))).flat()
    for (const [at, name] of steps.entries()) {
      log(`--- step ${at + 1}: ${name}`)
      // Each step has its own random numbers, so that a difference in timing does not change all later choices.
      const prng = new Prng(`operations ${seed} ${at}`)
      if (operator.stores.size === 0 && name !== 'create') await operator.create('a')
      if (at === 0) await operator.backUp('main')
      await PROCEDURES[name](operator, prng)
      await recover(operator, prng)
      await Promise.all(operator.ledgers.map((ledger) => ledger.check()))
      expect(site.logs.match(/^.*(?:uncaught|unhandled|EADDRINUSE).*$/gm), 'errors in the logs').toBeNull()
    }
    expect(await storeFindings(operator)).toEqual([])
    const seconds = Math.round((performance.now() - startMs) / 1_000)
    const commands = trace.filter((line) => line.includes(' quorate ') && !line.includes('exit code')).length
    printResult(`seed ${seed}: ${steps.length} procedures and ${commands} commands in ${seconds} s`)
  },
  TIMEOUT_MS,
)
