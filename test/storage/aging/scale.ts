// Divides the replicated limits on retained versions by SCALE. Import it first, because other modules read them once.
import { KV_LIMITS } from '../../../src/kv/limits.ts'
import { scaled } from '../../support/scale.ts'

export const SCALE = scaled(32, 1)

for (const name of Object.keys(KV_LIMITS))
  if (/^(retained|deletions|shortLived)BytesMax/.test(name)) KV_LIMITS[name] /= SCALE
