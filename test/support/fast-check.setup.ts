// Gives fast-check the seed of the run: left to itself, it takes one from the clock. Vitest loads this before each file.
import { configureGlobal } from 'fast-check'
import { Prng } from '../../src/lib/prng.ts'
import { SEED } from './seed.ts'

configureGlobal({ seed: new Prng(SEED).uint32() })
