// Runs tasks in a worker thread, so that a long-running user function cannot delay lease keep-alives. This file is also
// the thread's entry point.
import { on } from 'node:events'
import { dirname, extname, join } from 'node:path'
import { isMainThread, parentPort, Worker, workerData, type MessagePort } from 'node:worker_threads'
import { messageOf } from '../lib/errors.ts'
import { JobError, LostOutputsError } from './job-error.ts'
import type { Task, TaskStats } from './task.ts'
import { loadJobModule } from './job-module.ts'
import { runMap } from './map-task.ts'
import { runReduce } from './reduce-task.ts'

const MARK = 'quorate mapreduce'
/** This file, or its own bundle next to the CLI's. */
const PROGRAM = join(dirname(import.meta.filename), `task-thread${extname(import.meta.filename)}`)

export type TaskOutcome = TaskStats | TaskFailure

export interface TaskFailure {
  readonly message: string
  readonly isFinal: boolean
  /** The numbers of the map tasks whose outputs are lost. */
  readonly lost?: readonly number[]
}

export class TaskThread {
  readonly #worker = new Worker(PROGRAM, {
    workerData: MARK,
    stdout: true,
    // Most pairs are short-lived. With the default young generation of 16 MB, the garbage collector would copy too many
    // of them.
    resourceLimits: { maxYoungGenerationSizeMb: 128 },
  })
  #settle: ((outcome: TaskOutcome) => void) | undefined
  /** Whether the thread can run another task. */
  isAlive = true

  constructor() {
    // Redirect to stderr, because stdout is reserved for the command's result.
    this.#worker.stdout.on('data', (text: Buffer) => process.stderr.write(text))
    this.#worker.on('message', (outcome: TaskOutcome) => this.#end(outcome))
    this.#worker.on('error', (error) => {
      this.isAlive = false
      const isFull = (error as NodeJS.ErrnoException).code === 'ERR_WORKER_OUT_OF_MEMORY'
      const hint = isFull ? ': a function in the module uses too much memory' : ''
      this.#end({ message: `the task failed: ${messageOf(error)}${hint}`, isFinal: false })
    })
    this.#worker.on('exit', () => {
      this.isAlive = false
      this.#end({
        message: 'the thread running the task exited; the module must not call process.exit',
        isFinal: false,
      })
    })
  }

  /** Runs one task at a time. A failure is returned as an outcome, not thrown. */
  run(task: Task): Promise<TaskOutcome> {
    return new Promise((resolve) => {
      this.#settle = resolve
      // oxlint-disable-next-line unicorn/require-post-message-target-origin -- a thread has no origin
      this.#worker.postMessage(task)
    })
  }

  /** Terminates the thread immediately, even during a task. */
  async end(): Promise<void> {
    this.isAlive = false
    await this.#worker.terminate()
  }

  #end(outcome: TaskOutcome): void {
    this.#settle?.(outcome)
    this.#settle = undefined
  }
}

export function failureOf(error: unknown): TaskFailure {
  if (error instanceof LostOutputsError) return { message: error.message, isFinal: false, lost: error.maps }
  return { message: messageOf(error), isFinal: error instanceof JobError && error.isFinal }
}

async function serve(port: MessagePort): Promise<void> {
  for await (const [task] of on(port, 'message') as AsyncIterable<[Task]>) {
    // oxlint-disable-next-line unicorn/require-post-message-target-origin -- a thread has no origin
    port.postMessage(await runTask(task).catch(failureOf))
  }
}

if (!isMainThread && workerData === MARK) void serve(parentPort!)

/**
 * Reads the input, calls the user's functions, and writes one output file.
 * @throws {JobError} if the input or the module is at fault.
 */
async function runTask(task: Task): Promise<TaskStats> {
  const module = await loadJobModule(task.module)
  return task.kind === 'map' ? runMap(module, task) : runReduce(module, task)
}
