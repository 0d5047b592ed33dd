// The seed of random tests. Every run draws the same cases, so that a failure comes from the change; SEED=text draws others.
import { env } from 'node:process'

export const SEED = env['SEED'] ?? '1'
