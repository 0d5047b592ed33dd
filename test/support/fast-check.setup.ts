// Gives fast-check the seed of the test run, because it would otherwise seed from the clock. Vitest loads this before
// each file.
import { configureGlobal } from 'fast-check'
import { Prng } from '../../src/lib/prng.ts'
import { SEED } from './seed.ts'

configureGlobal({ seed: new Prng(SEED).uint32() })
