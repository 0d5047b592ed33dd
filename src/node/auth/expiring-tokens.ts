// Finds the accounts that are about to be left without a valid token.
import type { TokenRecord } from '../../api/auth.ts'
import type { ExpiringToken } from '../../api/json/diagnostics.ts'
import type { AuthState } from '../../kv/index.ts'
import { expiryNoticeMs } from '../../lib/duration.ts'

const endOf = ({ expiresAtMs }: TokenRecord): number => (expiresAtMs === 0 ? Infinity : expiresAtMs)

/** A token stays listed for as long after its expiry as before it, or the alert would end as the errors begin. */
export function expiringTokens({ mode, tokens }: AuthState, clusterTimeMs: number, wallMs: number): ExpiringToken[] {
  if (mode === 'off') return []
  const longest = new Map<string, TokenRecord>()
  for (const token of tokens.values())
    if (endOf(token) >= endOf(longest.get(token.account) ?? token)) longest.set(token.account, token)
  const expiring: ExpiringToken[] = []
  for (const [account, token] of longest) {
    const leftMs = endOf(token) - clusterTimeMs
    const lifetimeMs = wallMs - token.createdAtMs + leftMs
    if (Math.abs(leftMs) < expiryNoticeMs(lifetimeMs))
      expiring.push({ account, expiresInMs: Math.max(0, Math.round(leftMs)) })
  }
  return expiring.sort((a, b) => a.expiresInMs - b.expiresInMs)
}
