// A reader who follows a page: does what each block says, in a folder that looks like a clone, and compares what is printed.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from './clone.ts'
import type { Clone } from './clone.ts'
import { expectedOutputOf, blocksOf, findOutput } from './page.ts'
import type { ExpectedOutput, Block } from './page.ts'
import type { Terminals } from './terminal.ts'
import { checkStatically } from './static-checks.ts'

/** How long after the end of its command an answer may come, on a busy machine; and from one that goes on. */
const ANSWER_MS = 1_000
const EVENT_MS = 40_000

/** Pages are written for the ports from 7700 on; a test has others. */
const portsFrom = (basePort: number, text: string): string =>
  text.replaceAll(
    /(127\.0\.0\.1:|port )77(\d\d)/g,
    (_, host: string, port: string) => `${host}${basePort + Number(port)}`,
  )

export class Reader {
  readonly #clone: Clone
  readonly #terminals: Terminals
  /** What does not do what the page says, with its line. */
  readonly problems: string[] = []
  #program: Block[] = []
  /** Where the output of the last commands begins, or goes on behind the last block that shows it. */
  #offset = 0

  constructor(clone: Clone) {
    this.#clone = clone
    this.#terminals = clone.openTerminals()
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

  /** Ends what the page has started. */
  async close(): Promise<void> {
    await this.#terminals.close()
  }

  async #do(block: Block): Promise<void> {
    if (block.kind === 'unrun') this.problems.push(...checkStatically(block))
    else if (block.kind === 'file') writeFileSync(join(this.#clone.folder, block.note), block.text)
    else if (block.kind === 'program') this.#program.push(block)
    else if (block.kind === 'output') {
      this.#offset = await this.#expect(expectedOutputOf(block), EVENT_MS)
      // One node can say so while the others, which the next commands may ask, are still starting.
      if (block.text.includes('Quorate is ready')) await this.#clone.ready()
    } else {
      this.#offset = this.#terminals.printed.length
      if (block.kind === 'terminal') this.#terminals.open(block)
      else await this.#run(block)
    }
  }

  async #run(block: Block): Promise<void> {
    const answers = expectedOutputOf(block)
    for (const line of await this.#terminals.run(block)) {
      // A page may show a refusal, if it shows it as one.
      const response = answers.find((candidate) => candidate.line >= line)?.text ?? ''
      if (!/"status":[45]|^error: /.test(response)) this.#report(line, 'the command fails')
    }
    await this.#expect(answers)
  }

  /** Blocks that follow each other are one program, until one begins with its imports. */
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

  /** For programs that are tests: as in a project that has no other ones. */
  #vitest(): readonly string[] {
    const config = join(this.#clone.folder, 'vitest.program.config.js')
    writeFileSync(config, "export default { test: { include: ['program-*.js'], testTimeout: 60_000 } }")
    return [join(ROOT, 'node_modules', 'vitest', 'vitest.mjs'), 'run', '--config', config]
  }

  /** In their order; what comes from a terminal that goes on may take a while. */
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
