// Tests log buffering with a full disk or a stalled reader: callers never block, and dropped lines are always reported.
import { execFileSync, spawn } from 'node:child_process'
import { constants, mkdtempSync, openSync, rmSync } from 'node:fs'
import { Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { LineQueue } from '../../../src/server/observability/line-queue.ts'
import { skipUnlessLinux } from '../../support/systems.ts'

const failure = (code) => Object.assign(new Error(code), { code })

/** A fake sink that accepts `room` bytes. */
class Disk {
  text = ''
  room = Infinity
  isClosed = false
  error = 'ENOSPC'

  write(bytes, done) {
    setImmediate(() => {
      try {
        done(null, this.writeSync(bytes))
      } catch (error) {
        done(error, 0)
      }
    })
  }

  writeSync(bytes) {
    const taken = Buffer.from(bytes).subarray(0, this.room)
    if (taken.length === 0) throw failure(this.error)
    this.room -= taken.length
    this.text += taken.toString()
    return taken.length
  }

  close() {
    this.isClosed = true
  }
}

describe('the line queue', () => {
  let disk
  let failures
  let queue
  beforeEach(() => {
    disk = new Disk()
    failures = []
    queue = new LineQueue(disk, {
      bytesMax: 100,
      onRoom: (lost) => queue.write(`${lost} lost\n`),
      onFailing: ({ message }) => failures.push(message),
    })
  })

  it('closes its sink', async () => {
    await queue.close()
    expect(disk.isClosed).toBe(true)
  })

  it('resumes mid-line when the disk has space again, and reports dropped lines in their place', async () => {
    disk.room = 5
    for (let at = 10; at < 60; at++) queue.write(`line ${at}\n`)
    await expect.poll(() => failures).toEqual(['ENOSPC'])
    expect(disk.text).toBe('line ')
    disk.room = Infinity
    await expect.poll(() => disk.text).toContain('lost')
    queue.write('later\n')
    await queue.close()
    const lines = disk.text.split('\n')
    const kept = lines.indexOf(`${50 - lines.indexOf('later') + 1} lost`)
    expect(lines.slice(0, kept)).toEqual(Array.from({ length: kept }, (_, at) => `line ${at + 10}`))
    expect(lines.slice(kept + 1)).toEqual(['later', ''])
    expect(queue.missing).toBe(0)
  })

  it('reports each time that the disk fills up', async () => {
    for (const times of [1, 2]) {
      disk.room = 0
      queue.write('x\n')
      await expect.poll(() => failures).toHaveLength(times)
      disk.room = Infinity
      await expect.poll(() => queue.missing).toBe(0)
    }
    expect(disk.text).toBe('x\nx\n')
  })

  it('closes immediately on a full disk, but waits for a slow reader', async () => {
    disk.room = 0
    disk.error = 'EAGAIN'
    queue.write('last\n')
    const closing = queue.close()
    await sleep(30)
    disk.room = Infinity
    await closing
    expect([disk.text, disk.isClosed, failures]).toEqual(['last\n', true, []])
  })

  it('flushes at process exit, including the number of dropped lines', () => {
    for (let at = 10; at < 60; at++) queue.write(`line ${at}\n`)
    queue.flushSync()
    expect(disk.text).toMatch(/^line 10\n.*\n38 lost\n$/s)
  })

  it('does not wait for a hung disk', async () => {
    disk.write = vi.fn()
    disk.writeSync = vi.fn()
    queue.write('x\n')
    await queue.close()
    queue.flushSync()
    expect(disk.write).toHaveBeenCalledOnce()
    expect(disk.writeSync).not.toHaveBeenCalled()
  })
})

describe('the process log', () => {
  beforeEach((context) => skipUnlessLinux(context))

  const LINES = 40_000
  const program = `
    import { createLogger } from ${JSON.stringify(new URL('../../../src/server/observability/logger.ts', import.meta.url).href)}
    const { log, flush } = createLogger({ level: 'info', pretty: process.argv[1] === 'pretty' })
    for (let at = 0; at < ${LINES}; at++) log.info('x'.repeat(100))
    process.stdout.write('alive')
    process.stdin.on('data', () => { log.info('last'); flush(); process.exit() })`
  let child
  const start = (redirection, format = 'json') => {
    const node = [process.execPath, '--import', 'tsx', '--input-type=module', '--eval', program, format]
    child = spawn('sh', ['-c', `"$@" ${redirection}`, 'sh', ...node], { stdio: ['pipe', 'pipe', 'pipe'] })
    return new Promise((resolve) => child.stdout.once('data', resolve))
  }
  const ended = () => new Promise((resolve) => child.once('exit', resolve))
  afterEach(() => child.kill('SIGKILL'))

  it.each(['json', 'pretty'])('does not block on a full disk (%s)', async (format) => {
    await start('2>/dev/full', format)
    const end = ended()
    child.stdin.end('end')
    expect(await end).toBe(0)
  })

  it.each(['socket', 'pipe'])(
    'does not block while its %s is not read, and then reports the dropped lines',
    async (kind) => {
      const folder = mkdtempSync(join(tmpdir(), 'quorate-log-'))
      onTestFinished(() => rmSync(folder, { recursive: true }))
      const path = join(folder, 'pipe')
      execFileSync('mkfifo', [path])
      const pipe = new Socket({ fd: openSync(path, constants.O_RDONLY | constants.O_NONBLOCK) })
      onTestFinished(() => void pipe.destroy())
      await start(kind === 'pipe' ? `2>${path}` : '')
      const reader = kind === 'pipe' ? pipe : child.stderr
      let text = ''
      reader.on('data', (part) => (text += part))
      await expect.poll(() => text).toMatch(/log lines were dropped/)
      const end = new Promise((resolve) => reader.once('end', resolve))
      child.stdin.end('end')
      await end
      const lines = text
        .trimEnd()
        .split('\n')
        .map((line) => JSON.parse(line))
      const lost = lines.flatMap((line) => line.lost ?? [])
      expect(lines.length - lost.length - 1 + lost.reduce((sum, count) => sum + count, 0)).toBe(LINES)
      expect(lines.at(-1).msg).toBe('last')
    },
  )
})
