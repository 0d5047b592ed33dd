// Runs a task of either kind.
import { loadJobModule } from './job-module.ts'
import { runMap } from './map-task.ts'
import { runReduce } from './reduce-task.ts'
import type { Task, TaskStats } from './task.ts'

/**
 * Reads the input, calls the user's functions, and writes one output file.
 * @throws {JobError} if the input or the module is at fault.
 */
export async function runTask(task: Task): Promise<TaskStats> {
  const module = await loadJobModule(task.module)
  return task.kind === 'map' ? runMap(module, task) : runReduce(module, task)
}
