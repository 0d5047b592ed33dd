// Type-level tests of the schemas. The type checker verifies this file; at run time it does nothing.
import type { Static } from 'typebox'
import { expectTypeOf, test } from 'vitest'
import type * as schemas from '../../../src/api/json/schemas.ts'
import type { MembersAnswer } from '../../../src/api/json/members.ts'
import type { ClusterStatus, HealthReport, NodeStatus } from '../../../src/api/json/status.ts'

test('the status schemas match the node’s types', () => {
  expectTypeOf<NodeStatus>().toExtend<Static<typeof schemas.StatusAnswer>>()
  expectTypeOf<Static<typeof schemas.StatusAnswer>>().toExtend<NodeStatus>()
  expectTypeOf<Static<typeof schemas.ClusterAnswer>>().toExtend<ClusterStatus>()
  expectTypeOf<Static<typeof schemas.MembersAnswer>>().toExtend<MembersAnswer>()
  expectTypeOf<Static<typeof schemas.HealthAnswer>>().toExtend<HealthReport>()
})
