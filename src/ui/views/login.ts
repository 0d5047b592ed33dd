// The parts of the UI for clusters that require a token: the login form, the initial folder and the account button.
import { useEffect, useState } from 'preact/hooks'
import { messageOf } from '../../lib/errors.ts'
import { html } from '../components/html.ts'
import { useObservable } from '../components/store.ts'
import { navigate, route } from '../components/router.ts'
import { readScopes, readSelf } from '../api-client/account.ts'
import { isLoginNeeded, token } from '../api-client/request.ts'

const FROM_PROXY = 'A proxy has sent it for you. Sign out of that proxy and in again, or ask an administrator.'
const INVALID = 'This token is not valid. It may have expired or been revoked.'

export function Login() {
  const [typed, setTyped] = useState('')
  const [failure, setFailure] = useState('')
  useEffect(() => {
    // The saved token, or one that a proxy adds, may be a JWT.
    readSelf().then(
      ({ reason = '' }) => setFailure(reason !== '' && token.value === '' ? `${reason} ${FROM_PROXY}` : reason),
      (error: unknown) => setFailure(messageOf(error)),
    )
  }, [])
  const logIn = async (event: Event): Promise<void> => {
    event.preventDefault()
    token.set(typed.trim())
    try {
      const { account, reason = INVALID } = await readSelf()
      if (account === '') throw new Error(reason)
      isLoginNeeded.set(false)
    } catch (error) {
      token.set('')
      setFailure(messageOf(error))
    }
  }
  return html`
    <form class="login" onSubmit=${logIn}>
      <h1>This cluster requires a token</h1>
      <p>The token is kept only until you close this tab.</p>
      <input
        type="password"
        autocomplete="off"
        data-home
        aria-label="Token"
        placeholder="Paste a token"
        value=${typed}
        onInput=${(event: InputEvent) => setTyped((event.target as HTMLInputElement).value)}
      />
      ${failure !== '' && html`<p class="fault" role="alert">${failure}</p>`}
      <button class="primary" type="submit" disabled=${typed.trim() === ''}>Log in</button>
    </form>
  `
}

/**
 * Moves a view that opens at the root to the prefix that the account may read. If there are several, Keys lists them at
 * the root, and Live watches the first.
 */
export function useInitialFolder(): void {
  useEffect(() => {
    const opened = route.value
    if (opened.prefix !== '' || opened.key !== undefined) return undefined
    const controller = new AbortController()
    const move = async (): Promise<void> => {
      const scopes = await readScopes('', controller.signal)
      const prefix = scopes.find(({ isKey }) => !isKey)?.name ?? ''
      if (prefix === '' || route.value !== opened) return
      if (scopes.length === 1 || opened.view === 'live') navigate({ ...opened, prefix }, { isStep: false })
    }
    // The view stays at the root, where its own requests report the failure.
    move().catch(() => {})
    return () => controller.abort()
  }, [])
}

function logOut(): void {
  token.set('')
  location.reload()
}

/** The logout button, or only the account if a proxy or a certificate has logged the user in. */
export function Account() {
  const current = useObservable(token)
  const [name, setName] = useState('')
  useEffect(() => {
    readSelf()
      .then(({ account }) => setName(account))
      .catch(() => setName(''))
  }, [current])
  if (current === '') return name === '' ? null : html`<span class="account" title="Your account">${name}</span>`
  return html`<button class="quiet" type="button" title="Forget the token" onClick=${logOut}>
    ${name === '' ? 'Log out' : html`<span>${name}:</span> log out`}
  </button>`
}
