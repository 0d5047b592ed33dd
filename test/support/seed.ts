// The seed for random tests. Every run uses the same cases, so a new failure is caused by a code change. SEED=text
// selects other cases.
import { env } from 'node:process'

export const SEED = env['SEED'] ?? '1'
