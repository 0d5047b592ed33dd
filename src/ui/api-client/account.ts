// Reads the account and the permissions of the current token.
import type { Self } from '../../api/json/accounts.ts'
import { readableScopes, type KeyScope } from '../model/grants.ts'
import type { UiKey } from '../model/key-names.ts'
import { json } from './request.ts'

export const readSelf = (signal?: AbortSignal): Promise<Self> => json<Self>('/v1/auth/self', { signal })

/** Returns the readable grants under a folder. There are none unless permissions are enforced. */
export async function readScopes(folder: UiKey, signal: AbortSignal): Promise<KeyScope[]> {
  const { mode, grants } = await readSelf(signal)
  return mode === 'enforce' ? readableScopes(grants, folder) : []
}
