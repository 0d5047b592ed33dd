// Follows a manual page as a reader would: runs each block in a directory that resembles a clone, and compares the
// output.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT, type Clone } from './clone.ts'
import { expectedOutputOf, blocksOf, findOutput, type ExpectedOutput, type Block } from './page.ts'
import type { ShellName, Terminals } from './terminal.ts'
import { checkStatically } from './static-checks.ts'

/** How long to wait for output on a busy machine, after a command has exited and from one that keeps running. */
const ANSWER_MS = 1_000
const EVENT_MS = 40_000

/** Pages use the ports 7700 to 7999, which are mapped to the test's own ports. */
const portsFrom = (basePort: number, text: string): string =>
  text.replaceAll(
    /(127\.0\.0\.1:|port )(7[7-9]\d\d)/g,
    (_, host: string, port: string) => `${host}${basePort + Number(port) - 7_700}`,
  )

export class Reader {
  readonly #clone: Clone
  readonly #terminals: Terminals
  /** Mismatches between the page and the actual behaviour, with line numbers. */
  readonly problems: string[] = []
  #program: Block[] = []
  /** The offset from which to search for the next expected output. */
  #offset = 0

  constructor(clone: Clone, shell?: ShellName) {
    this.#clone = clone
    this.#terminals = clone.openTerminals(shell)
  }

  /** Follows the page from its first line to its last. */
  async follow(page: string): Promise<void> {
    for (const block of blocksOf(portsFrom(this.#clone.basePort, page))) {
      if (this.#program.length > 0 && (block.kind !== 'program' || /^import /m.test(block.text)))
        await this.#runProgram()
      await this.#do(block)
    }
    if (this.#program.length > 0) await this.#runProgram()
  }

  /** Stops everything that the page started. */
  async close(): Promise<void> {
    await this.#terminals.close()
  }

  async #do(block: Block): Promise<void> {
    if (block.kind === 'unrun') this.problems.push(...checkStatically(block))
    else if (block.kind === 'file') writeFileSync(join(this.#clone.folder, block.note), block.text)
    else if (block.kind === 'program') this.#program.push(block)
    else if (block.kind === 'output') {
      this.#offset = await this.#expect(expectedOutputOf(block), EVENT_MS)
      // One node may report readiness while others, which the next commands may use, are still starting.
      if (block.text.includes('Quorate is ready')) await this.#clone.ready()
    } else {
      this.#offset = this.#terminals.printed.length
      if (block.kind === 'terminal') this.#terminals.open(block)
      else await this.#run(block)
    }
  }

  async #run(block: Block): Promise<void> {
    const { result = [] } = block
    const showsError = result.some(({ text }) => /"status":[45]|^error: /.test(text))
    const lastLine = block.line + block.text.trimEnd().split('\n').length - 1
    for (const line of await this.#terminals.run(block))
      if (!showsError || line !== lastLine) this.#report(line, 'the command fails')
    await this.#expect(result)
  }

  /** Consecutive blocks form one program, until a block starts with imports. */
  async #runProgram(): Promise<void> {
    const blocks = this.#program
    this.#program = []
    const { line } = blocks[0]!
    const name = `program-${line}`
    writeFileSync(join(this.#clone.folder, `${name}.ts`), blocks.map(({ text }) => text).join('\n'))
    const compilerOptions = { strict: true, skipLibCheck: true, target: 'es2022', module: 'nodenext', types: ['node'] }
    writeFileSync(join(this.#clone.folder, 'tsconfig.json'), JSON.stringify({ compilerOptions, files: [`${name}.ts`] }))
    this.#offset = this.#terminals.printed.length
    const compiler = join(ROOT, 'node_modules', 'typescript', 'bin', 'tsc')
    const isTest = blocks.some(({ text }) => text.includes("from 'vitest'"))
    const run = isTest ? [...this.#vitest(), `${name}.js`] : [`${name}.js`]
    for (const args of [[compiler, '-p', '.'], run]) {
      if ((await this.#terminals.runProgram(args)) === 0) continue
      this.#report(line, 'the program fails')
      return
    }
    await this.#expect(blocks.flatMap(expectedOutputOf))
  }

  /** Runs a test file as if it were the only one in its project. */
  #vitest(): readonly string[] {
    const config = join(this.#clone.folder, 'vitest.program.config.js')
    writeFileSync(config, "export default { test: { include: ['program-*.js'], testTimeout: 60_000 } }")
    return [join(ROOT, 'node_modules', 'vitest', 'vitest.mjs'), 'run', '--config', config]
  }

  /** Expected outputs must appear in order. Output from a background terminal may be delayed. */
  async #expect(answers: readonly ExpectedOutput[], waitMs = ANSWER_MS): Promise<number> {
    let offset = this.#offset
    for (const response of answers) {
      const endMs = Date.now() + waitMs
      let found: number | undefined
      while ((found = findOutput(this.#terminals.printed, response, offset)) === undefined && Date.now() < endMs)
        await new Promise((resolve) => setTimeout(resolve, 20))
      if (found === undefined) this.#report(response.line, `${JSON.stringify(response.text)} is not printed`)
      else offset = found
    }
    return offset
  }

  #report(line: number, what: string): void {
    this.problems.push(
      `line ${line}: ${what}; printed was:\n${this.#terminals.printed.slice(this.#offset).slice(-2_000)}`,
    )
  }
}
