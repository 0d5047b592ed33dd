// The order in which test files start: slow ones first, so that none runs alone at the end. The others keep vitest's
// order.
import { BaseSequencer, type TestSpecification } from 'vitest/node'

/** The longest first. A file that is missing here only starts later. */
export const LONG: readonly string[] = [
  'test/system/simulation/seeds.test.ts',
  'test/system/crash-sweep/sweep.test.ts',
  'test/storage/aging/aging.isolated.test.ts',
  'test/backup/schedule/restore.test.ts',
  'test/cli/dev-process.test.ts',
  'test/system/simulation/determinism.test.ts',
  'test/cli/import.test.ts',
  'test/cli/locked-command.test.ts',
  'test/storage/state-db/view.test.ts',
  'test/storage/state-db/snapshot.test.ts',
  'test/storage/state-db/startup-scan.test.ts',
  'test/cli/serve-process.test.ts',
  'test/system/linearizability/brute-force.test.ts',
  'test/system/cluster/store-restore.test.ts',
  'test/system/cluster/store-machines.test.ts',
  'test/system/cluster/store-upgrade.test.ts',
  'test/system/cluster/docs.test.ts',
  'test/system/cluster/faults.test.ts',
  'test/system/cluster/upgrade.test.ts',
  'test/system/cluster/corruption.test.ts',
  'test/system/cluster/locking.test.ts',
  'test/system/cluster/rejections.test.ts',
  'test/system/cluster/http-api.test.ts',
  'test/system/cluster/listing.test.ts',
]

export class LongFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files)
    return sorted.sort((a, b) => rankOf(a.moduleId) - rankOf(b.moduleId))
  }
}

export function rankOf(path: string): number {
  const rank = LONG.findIndex((long) => path.endsWith(`/${long}`))
  return rank === -1 ? LONG.length : rank
}
