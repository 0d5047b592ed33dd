// Runs a reduce task: merges one partition of all map outputs and writes one part of the result.
import { join } from 'node:path'
import { LostOutputsError, thrownBy } from './job-error.ts'
import type { JobModule } from './job-module.ts'
import { LineWriter } from './line-writer.ts'
import { joinRuns, mergeRuns } from './merge.ts'
import { runsOf } from './run-file.ts'
import type { ReduceTask, TaskStats } from './task.ts'

export async function runReduce(
  module: JobModule,
  { reducer, inputs, output, scratch }: ReduceTask,
): Promise<TaskStats> {
  const found = inputs.map((path, map) => runsOf(path, reducer, map))
  const lost = found.flatMap((runs, map) => (runs === undefined ? [map] : []))
  if (lost.length > 0) throw new LostOutputsError(lost)
  const all = found.flatMap((runs) => runs!)
  const { runs, remove } = joinRuns(all, (number) => join(scratch, `merged-${number}`))
  const lines = new LineWriter(output)
  try {
    for (const { key, values } of mergeRuns(runs)) {
      try {
        const result = module.reduce(key, values)
        await lines.addAll(key, result)
      } catch (error) {
        throw thrownBy('reduce', `for the key ${JSON.stringify(key)}`, error)
      }
    }
    lines.finish()
    return { count: lines.count }
  } finally {
    lines.close()
    remove()
  }
}
