// Runs generated sequences of clicks, delayed requests and outside writes against the edit of a key.
import { expect, it } from 'vitest'
import { Prng } from '../../src/lib/prng.ts'
import { canSave, hasConflict, hasDraft, isCompared, KeyEdit } from '../../src/ui/model/key-edit.ts'
import { seedsOr } from '../support/seed.ts'

const bytes = (text) => new TextEncoder().encode(text)
const textOf = (value) => new TextDecoder().decode(value)
const settle = () => new Promise((resolve) => setImmediate(resolve))
const NOW = { wall: 0, steady: 0 }

/** A key on a node, and an edit of it. Each request, response and question waits in `pending` until it is run. */
class World {
  entry
  revision = 0
  pending = []
  /** Whether the user confirms the next question, and whether the next request or response is lost. */
  isConfirmed = true
  isLost = false
  /** The revisions that the edit has replaced or deleted. */
  replaced = []
  confirmations = 0

  constructor(value, isNew = false) {
    if (value !== undefined) this.store(value)
    this.edit = new KeyEdit('k', isNew, {
      read: () => this.#request(() => this.entry),
      readMetadata: () => this.#request(() => ({ revision: this.entry?.revision ?? 0, version: this.revision })),
      write: (_, { value }, { entry }) => this.#request(() => this.#replace(entry, textOf(value))),
      remove: (entry) => this.#request(() => void this.#replace(entry, undefined)),
      confirmDiscard: async () => {
        await this.#delay()
        if (this.isConfirmed) this.confirmations++
        return this.isConfirmed
      },
      now: () => NOW,
      onChange: () => {},
    })
  }

  get text() {
    return textOf(this.edit.state.text)
  }

  get stored() {
    return this.entry && textOf(this.entry.value)
  }

  store(value) {
    const metadata = { key: 'k', revision: ++this.revision, version: 1, contentType: '', readAt: NOW }
    this.entry = value === undefined ? undefined : { ...metadata, value: bytes(value) }
    return this.revision
  }

  type(text) {
    this.edit.type(this.edit.state.editorId, bytes(text))
  }

  #replace(expected, value) {
    if (expected?.revision !== this.entry?.revision)
      throw Object.assign(new Error('changed'), { code: 'PRECONDITION_FAILED' })
    this.replaced.push(this.stored)
    return this.store(value)
  }

  #delay() {
    return new Promise((resolve) => this.pending.push(resolve))
  }

  async #request(work) {
    await this.#delay()
    if (this.isLost) throw new Error('unreachable')
    const result = work()
    await this.#delay()
    if (this.isLost) throw new Error('unreachable')
    return result
  }

  async step(at = 0) {
    this.pending.splice(at, 1)[0]?.()
    await settle()
  }

  /** Completes all requests, and resolves like `action`. */
  async run(action) {
    do await this.step()
    while (this.pending.length > 0)
    return action
  }
}

const click = (action) => void action.catch((error) => expect(error.message).toBe('unreachable'))

async function opened(value) {
  const world = new World(value)
  await world.run(world.edit.refresh())
  return world
}

it.each(seedsOr(150))('no stored value and no draft disappears unless the user chose that (SEED=%i)', async (seed) => {
  const random = new Prng(seed)
  const world = new World(seed % 3 === 0 ? 'first' : undefined, seed % 3 === 1)
  const { edit } = world
  /** The values that the user has agreed to replace, and those that the user has saved. */
  const replaceable = new Set([undefined])
  let serial = 0
  /** Every typed or uploaded text is unique. This is the one that must still be in the editor, or have been stored. */
  let draft
  /** The value that was in the editor when the user began to type. */
  let origin
  const everStored = new Set()
  const allow = (isDeliberate) => {
    const { compared } = edit.state
    replaceable.add(origin)
    if (isDeliberate && compared !== undefined) replaceable.add(textOf(compared.value))
    replaceable.add(world.text)
  }
  let deleting
  const actions = [
    () => click(edit.refresh()),
    () => world.store(random.chance(80, 100) ? `theirs ${++serial}` : undefined),
    () => world.type((draft = `mine ${++serial}`)),
    () => (allow(false), click(edit.save(''))),
    () => (allow(true), click(edit.overwrite(''))),
    () => edit.compare(),
    () => random.chance(30, 100) && ((draft = undefined), edit.discard()),
    () => {
      if (!random.chance(30, 100) || edit.state.isWriting) return
      deleting = { draft, confirmations: world.confirmations }
      allow(true)
      click(edit.remove())
    },
  ]
  await world.run(edit.refresh())
  for (let step = 0; step < 150; step++) {
    if (!hasDraft(edit.state)) origin = world.text
    world.isLost = random.chance(5, 100)
    world.isConfirmed = random.chance(50, 100)
    if (world.pending.length > 0 && random.chance(55, 100)) await world.step(random.below(world.pending.length))
    else random.pick(actions)()
    everStored.add(world.stored)
    const isDeleted = deleting !== undefined && deleting.draft === draft && world.confirmations > deleting.confirmations
    if (everStored.has(draft) || (isDeleted && world.text !== draft)) draft = undefined
    if (draft !== undefined) expect(world.text).toBe(draft)
    expect(world.replaced.filter((value) => !replaceable.has(value))).toEqual([])
  }
  world.isLost = false
  await world.run()
  await world.run(edit.refresh())
  if (!edit.state.isNew) expect(edit.state.stored?.revision).toBe(world.entry?.revision)
  if (!edit.state.isNew && !hasDraft(edit.state)) expect(world.text).toBe(world.stored ?? '')
})

it('a conflict survives further saves, and only an overwrite of the compared revision ends it', async () => {
  const world = await opened('a')
  const { edit } = world
  world.type('mine')
  world.store('b')
  expect(await world.run(edit.overwrite(''))).toBe('conflict')
  expect([isCompared(edit.state), canSave(edit.state), await world.run(edit.save(''))]).toEqual([
    true,
    false,
    'skipped',
  ])
  world.store('c')
  expect(await world.run(edit.overwrite(''))).toBe('conflict')
  expect([world.stored, textOf(edit.state.compared.value)]).toEqual(['c', 'c'])
  expect(await world.run(edit.overwrite(''))).toBe('done')
  expect([world.stored, hasDraft(edit.state), edit.state.compared]).toEqual(['mine', false, undefined])
})

it.each(['c', undefined])('an overwrite fails if the value becomes %s while the user is asked', async (value) => {
  const world = await opened('a')
  const { edit } = world
  world.type('mine')
  world.store('b')
  await world.run(edit.save(''))
  const chosen = edit.state
  world.store(value)
  await world.run(edit.refresh())
  expect(await world.run(edit.overwrite('', chosen))).toBe('conflict')
  expect([world.stored, world.text, isCompared(edit.state)]).toEqual([value, 'mine', true])
})

it('a shortened value is a draft, and a deletion does not remove a change that was not shown', async () => {
  const world = await opened('abc')
  world.type('ab')
  world.store('theirs')
  await world.run(world.edit.refresh())
  expect(await world.run(world.edit.remove())).toBe('conflict')
  expect([world.text, world.stored, isCompared(world.edit.state)]).toEqual(['ab', 'theirs', true])
})

it('a known conflict is shown by a save, without a write', async () => {
  const world = await opened('a')
  world.type('mine')
  world.store('b')
  const { editorId } = world.edit.state
  await world.run(world.edit.refresh())
  expect([hasConflict(world.edit.state), world.edit.state.editorId]).toEqual([true, editorId])
  expect([await world.edit.save(''), isCompared(world.edit.state), world.pending]).toEqual(['conflict', true, []])
})

it('a save keeps the editor, and text that was typed meanwhile is a draft of the saved revision', async () => {
  const world = await opened('a')
  const { editorId } = world.edit.state
  world.type('b')
  const saving = world.edit.save('')
  world.type('a')
  expect(await world.run(saving)).toBe('done')
  expect(world.edit.state).toMatchObject({ editorId, base: { revision: 2 }, stored: { version: 2 } })
  expect([await world.run(world.edit.save('')), world.stored]).toEqual(['done', 'a'])
})

it('a save whose response was lost is no conflict', async () => {
  const world = await opened('a')
  world.type('b')
  const saving = world.edit.save('').catch(({ message }) => message)
  await world.step()
  world.isLost = true
  await world.step()
  world.isLost = false
  expect([await world.run(saving), hasDraft(world.edit.state), world.text]).toEqual(['unreachable', false, 'b'])
})

it('a read that a save has overtaken changes nothing', async () => {
  const world = await opened('a')
  const reading = world.edit.refresh()
  world.store('b')
  for (let step = 0; step < 3; step++) await world.step()
  const [late] = world.pending.splice(0)
  await world.run(world.edit.refresh())
  world.type('c')
  await world.run(world.edit.save(''))
  late()
  await reading
  expect(world.text).toBe('c')
})

it.each([
  [true, 'file', 'done'],
  [false, 'draft', 'skipped'],
])('an upload and a deletion ask before they discard a draft: %s', async (isConfirmed, text, outcome) => {
  const world = Object.assign(await opened('a'), { isConfirmed })
  world.type('draft')
  await world.run(world.edit.upload(bytes('file')))
  expect(world.text).toBe(text)
  expect(await world.run(world.edit.remove())).toBe(outcome)
  expect([world.text, world.stored]).toEqual(isConfirmed ? ['', undefined] : ['draft', 'a'])
})

it('without a draft, an upload and a deletion ask nothing', async () => {
  const world = Object.assign(await opened('a'), { isConfirmed: false })
  expect(await world.run(world.edit.remove())).toBe('done')
  await world.run(world.edit.upload(bytes('file')))
  expect([world.text, world.edit.state.disappearance]).toEqual(['file', 'This key was deleted'])
})

it('a new key takes its name until it is saved, and never replaces a key', async () => {
  const world = new World('theirs', true)
  world.type('mine')
  expect([await world.run(world.edit.save('')), world.stored, world.text]).toEqual(['conflict', 'theirs', 'mine'])
  world.store(undefined)
  world.edit.rename('other')
  expect(await world.run(world.edit.save(''))).toBe('done')
  world.edit.rename('third')
  expect(world.edit.state).toMatchObject({ key: 'other', isNew: false })
})

it('a failed read is reported until one succeeds, and a replaced editor is ignored', async () => {
  const world = await opened('a')
  const { editorId } = world.edit.state
  world.store(undefined)
  world.isLost = true
  await world.run(world.edit.refresh())
  expect(world.edit.state.failure).toBe('unreachable')
  world.isLost = false
  await world.run(world.edit.refresh())
  world.edit.type(editorId, bytes('late'))
  expect([world.edit.state.failure, world.edit.state.disappearance]).toEqual(['', 'Another client deleted this key'])
  expect(world.text).toBe('')
})
