// Keeps secrets out of messages that quote the user's input. src/secret-files.ts does the same for unreadable files.

/**
 * Marks a setting, option or variable that can carry a secret. The marks generate test/system/secrets.
 * - `value`: the secret itself.
 * - `file`: the path of a file that may contain a secret. Users pass the content by mistake, so the file must be read
 *   through src/secret-files.ts.
 * - `url`: one or more URLs, to which users add credentials.
 */
export type SecretKind = 'value' | 'file' | 'url'

export const HIDDEN = '***'

/** Whether the text is a URL with a user or a signed query. `URL` cannot parse every password. */
export const hasCredentials = (text: string): boolean =>
  /^[a-z][\w+.-]*:\/\/[^/@:]*(?::.*)?@|^https?:\/\/.*\?/is.test(text)

/**
 * Returns what a message may quote of an invalid value. Even an unmarked value loses PEM data, and the parts of a URL
 * that can hold credentials: everything before the last `@`, the query and the fragment.
 */
export function withoutSecrets(text: string, kind?: SecretKind): string {
  if (kind === 'value' || kind === 'file' || text.includes('-----BEGIN')) return HIDDEN
  const [scheme] = /^\s*["']?[a-z][\w+.-]*:\/\/|^/i.exec(text)!
  const rest = text.slice(scheme.length)
  const [at, query] = [rest.lastIndexOf('@'), rest.search(/[?#]./s)]
  if (query >= 0 && query < at) return scheme + HIDDEN
  const user = at < 0 ? '' : `${HIDDEN}@`
  return scheme + user + (query < 0 ? rest.slice(at + 1) : rest.slice(at + 1, query + 1) + HIDDEN)
}

/** Removes a token from the response of a service or a proxy, which may quote the request. */
export const withoutToken = (text: string, token: string | undefined): string =>
  token === undefined ? text : text.replaceAll(token, '[token]').replaceAll(encodeURIComponent(token), '[token]')
