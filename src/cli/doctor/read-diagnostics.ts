// Requests /v1/diagnostics, for which the public client has no method.
import { DiagnosticsAnswer, type Diagnostics } from '../../api/json/diagnostics.ts'
import { readRequest } from '../../client/connection/requests.ts'
import { parserOf } from '../../client/connection/responses.ts'
import { expecting, openCore } from '../../client/open-core.ts'
import type { CommonOptions } from '../shared/data-options.ts'
import { identityOf, type CommandContext } from '../shared/run-command.ts'

/** Without `url`, any of the endpoints may respond. */
export async function readDiagnostics(
  { endpoints, expected, signal }: CommandContext,
  { timeout: timeoutMs, ca, cert, key, tokenFile }: CommonOptions,
  url?: string,
): Promise<Diagnostics> {
  const options = {
    endpoints: url === undefined ? endpoints : [url],
    timeoutMs,
    tls: { ca, cert, key },
    sessions: false,
    followAdvertised: false,
  }
  const core = openCore({ ...options, ...identityOf(tokenFile) }, expecting({}, expected), {})
  const request = readRequest('diagnostics', '/v1/diagnostics', parserOf(DiagnosticsAnswer), { takesTimeout: false })
  try {
    return await core.run(request, { signal }, url)
  } finally {
    await core.close()
  }
}
