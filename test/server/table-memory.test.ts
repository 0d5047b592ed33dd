// The memory that a node may spend on its tables.
import { expect, it } from 'vitest'
import { tableMemoryBytes } from '../../src/server/table-memory.ts'

const MiB = 1_048_576

it('is limited only by a container or by an explicit heap size', () => {
  expect(tableMemoryBytes(Infinity, 512 * MiB, '')).toBe(Infinity)
  expect(tableMemoryBytes(Infinity, 512 * MiB, '--max-old-space-size=464')).toBe(256 * MiB)
  expect(tableMemoryBytes(512 * MiB, 4_096 * MiB, '')).toBe(128 * MiB)
})
