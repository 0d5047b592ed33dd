// Tests installing a received state, with a crash at each step.
import { promises as fs } from 'node:fs'
import { afterEach, describe, expect, it } from 'vitest'
import type { StateStorage } from '../../../src/node/ports.ts'
import { SimulatedFileSystem } from '../../../src/testing/simulated-file-system.ts'
import { MemoryStore } from '../../../src/testing/memory-engine.ts'
import {
  FIXTURES,
  Writer,
  latestOf,
  levelFixture,
  memoryFixture,
  textOf,
  transfer,
  type StateFixture,
} from './support.ts'

const homes: StateFixture[] = []

afterEach(async () => {
  for (const fixture of homes.splice(0)) await fixture.dispose()
})

async function fresh<T extends StateFixture>(makeFixture: () => Promise<T>): Promise<T> {
  const fixture = await makeFixture()
  homes.push(fixture)
  return fixture
}

const bytes = (text: string): Buffer => Buffer.from(text)

async function sourceState(): Promise<StateStorage> {
  const source = await (await memoryFixture()).open()
  for (let entry = 0; entry < 10; entry++) await new Writer(source.current).entry([['a', bytes(`new-${entry}`)]])
  await source.current.drain()
  return source
}

describe.each(FIXTURES)('a crash during a swap over %s', (_name, makeFixture) => {
  it('before the install keeps the old state and removes the received one', async () => {
    const fixture = await fresh(makeFixture)
    const target = await fixture.open()
    await new Writer(target.current).entry([['a', bytes('old')]])
    await target.current.drain()
    const source = await sourceState()
    const receiver = await target.receive()
    await receiver.write(Buffer.alloc(3))
    const halfway = await fixture.crash()
    await receiver.abort()
    await target.current.close()
    const again = await halfway.open()
    expect(textOf(await latestOf(again.current, 'a'))).toBe('old')
    await transfer(source.current, again)
    const arrived = await halfway.crash()
    await again.current.close()
    const later = await arrived.open()
    expect(textOf(await latestOf(later.current, 'a'))).toBe('old')
    expect(later.pendingMarker).toBeUndefined()
    await later.current.close()
  })

  it('between install and marker opens the new state with a pending marker', async () => {
    const fixture = await fresh(makeFixture)
    const target = await fixture.open()
    await new Writer(target.current).entry([['a', bytes('old')]])
    const old = target.current
    const source = await sourceState()
    const received = await transfer(source.current, target)
    const installed = await target.install(received)
    expect(target.pendingMarker).toEqual(received.meta)
    expect(textOf(await latestOf(old, 'a'))).toBe('old')
    const after = await fixture.crash()
    await installed.close()
    await old.close()
    const again = await after.open()
    expect(again.pendingMarker).toEqual(received.meta)
    expect(textOf(await latestOf(again.current, 'a'))).toBe('new-9')
    await again.finishInstall()
    expect(again.pendingMarker).toBeUndefined()
    await again.current.close()
    const last = await after.open()
    expect(last.pendingMarker).toBeUndefined()
    await last.current.close()
  })
})

describe('a swap', () => {
  it('leaves the old or the new state after a power failure at any pointer file operation', async () => {
    const source = await sourceState()
    let sawOld = 0
    let sawNew = 0
    for (let cut = 1; ; cut++) {
      let counted = 0
      let isArmed = false
      const fileSystem = new SimulatedFileSystem({
        fault: () => (isArmed && ++counted === cut ? { kind: 'power-off' } : undefined),
      })
      await fileSystem.makeDirectory('/0')
      await fileSystem.syncDirectory('/')
      const fixture = await memoryFixture()
      const store = new MemoryStore()
      const target = await fixture.open({ fileSystem, store })
      await new Writer(target.current).entry([['a', bytes('old')]])
      await target.current.drain()
      const received = await transfer(source.current, target)
      isArmed = true
      const isDone = await Promise.race([
        target
          .install(received)
          .then(async () => await target.finishInstall())
          .then(
            () => true,
            () => false,
          ),
        new Promise<boolean>((resolve) => setTimeout(() => resolve(false), 20)),
      ])
      isArmed = false
      for (const keep of ['all', 'none'] as const) {
        const again = await fixture.open({
          fileSystem: fileSystem.crash({ keep }),
          store: new MemoryStore({ from: store }),
        })
        const value = textOf(await latestOf(again.current, 'a'))
        if (value === 'old') sawOld++
        else sawNew++
        expect(['old', 'new-9']).toContain(value)
        if (isDone) expect(value).toBe('new-9')
        if (value === 'old') expect(again.pendingMarker).toBeUndefined()
      }
      if (isDone && counted < cut) break
    }
    expect(sawOld).toBeGreaterThan(0)
    expect(sawNew).toBeGreaterThan(0)
  })

  it('never moves the applied index backwards', async () => {
    const target = await (await memoryFixture()).open()
    await new Writer(target.current).entry([['a', bytes('old')]])
    expect(() => target.current.commitEntry({ ...target.current.meta })).toThrow(/was committed after entry 1/)
    const installed = await target.install(await transfer((await sourceState()).current, target))
    expect(installed.meta.index).toBe(10)
    expect(() => installed.commitEntry({ ...installed.meta, index: 5 })).toThrow(/was committed after entry 10/)
  })

  it('closes and removes the old state, even while a snapshot of it is open', async () => {
    const fixture = await fresh(levelFixture)
    const target = await fixture.open()
    await new Writer(target.current).entry([['a', bytes('old')]])
    await target.current.drain()
    const old = target.current
    const snapshot = await old.openSnapshot()
    await target.install(await transfer((await sourceState()).current, target))
    await target.finishInstall()
    expect(await fs.readdir(`${fixture.directory}/state`)).toEqual(['3'])
    await expect(latestOf(old, 'b')).rejects.toThrow(/closed/)
    await snapshot.close()
    await target.current.close()
  })
})

describe('opening', () => {
  it('recreates the first state if its creation was interrupted', async () => {
    const fixture = await fresh(levelFixture)
    await fs.mkdir(`${fixture.directory}/state/1`, { recursive: true })
    const first = await fixture.open()
    await first.current.close()
    await fs.rm(`${fixture.directory}/pointer`)
    await fs.writeFile(`${fixture.directory}/pointer.new`, 'torn')
    const storage = await fixture.open()
    expect(storage.current.meta.revision).toBe(1)
    await storage.current.close()
  })

  it('rejects a state without a pointer file instead of starting empty', async () => {
    const fixture = await fresh(levelFixture)
    const storage = await fixture.open()
    await new Writer(storage.current).entry([['a', bytes('1')]])
    await storage.current.close()
    const pointer = await fs.readFile(`${fixture.directory}/pointer`)
    await fs.rm(`${fixture.directory}/pointer`)
    await expect(fixture.open()).rejects.toThrow(/pointer is missing, but .*state\/1 holds a state/)
    await fs.writeFile(`${fixture.directory}/pointer`, pointer)
    const again = await fixture.open()
    expect(textOf(await latestOf(again.current, 'a'))).toBe('1')
    await again.current.close()
  })

  it('rejects a pointer file that is corrupt, newer, or names a missing state', async () => {
    const fixture = await fresh(levelFixture)
    await (await fixture.open()).current.close()
    const path = `${fixture.directory}/pointer`
    const whole = await fs.readFile(path, 'utf8')
    await fs.writeFile(path, whole.replace('"state":1', '"state":2'))
    await expect(fixture.open()).rejects.toThrow(/pointer is damaged: its checksum/)
    await fs.writeFile(path, whole)
    await fs.rename(`${fixture.directory}/state/1`, `${fixture.directory}/state/2`)
    await expect(fixture.open()).rejects.toThrow(/state\/1 is damaged: it is missing/)
    expect(await fs.readdir(`${fixture.directory}/state`)).toEqual(['2'])
  })

  it('rejects a second process', async () => {
    const fixture = await fresh(levelFixture)
    const storage = await fixture.open()
    await expect(fixture.open()).rejects.toThrow(/in use by another process/)
    await storage.current.close()
  })
})
