// The parts of the UI for clusters that require a token: the login form, the initial folder and the account button.
import { useEffect, useState } from 'preact/hooks'
import type { Self } from '../../api/json/accounts.ts'
import { messageOf } from '../../lib/errors.ts'
import { html } from '../components/html.ts'
import { useObservable } from '../components/store.ts'
import { navigate, route } from '../components/router.ts'
import { readScopes, readSelf } from '../api-client/account.ts'
import { isLoginNeeded, token } from '../api-client/request.ts'
import { ownStore } from '../api-client/stores.ts'
import { hasUnsavedEdits } from './key-session.ts'

const FROM_PROXY = 'A proxy has sent it for you. Sign out of that proxy and in again, or ask an administrator.'
const INVALID = 'This token is not valid. It may belong to another store, or have expired or been revoked.'
const NO_LONGER_VALID = 'Your token is no longer valid. It has expired or been revoked.'
const MALFORMED = 'This token is not valid, because it contains spaces, quotation marks or other special characters.'

/** Explains why the saved token, or one that a proxy adds, is rejected. Only a JWT has a reason. */
function rejectionOf({ account, reason }: Self): string {
  if (token.value !== '') return account === '' ? (reason ?? NO_LONGER_VALID) : ''
  return reason === undefined ? '' : `${reason} ${FROM_PROXY}`
}

export function Login() {
  const [typed, setTyped] = useState('')
  const [failure, setFailure] = useState('')
  const store = useObservable(ownStore)
  useEffect(() => {
    void readSelf().then(rejectionOf, messageOf).then(setFailure)
  }, [])
  const logIn = async (event: Event): Promise<void> => {
    event.preventDefault()
    if (!/^[!#-&(-~]+$/.test(typed.trim())) return setFailure(MALFORMED)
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
      <h1>
        ${`${store === undefined || store.offset === 0 ? 'This cluster' : `The store ${store.name}`} requires a token`}
      </h1>
      <p>
        ${`Enter a token of the store ${store?.name ?? 'that you want to open'}. It is kept only until you close this tab.`}
      </p>
      ${hasUnsavedEdits() && html`<p>Your unsaved edits are kept. Log in again to save them.</p>`}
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
  // With unsaved edits, the user can still cancel the reload.
  addEventListener('pagehide', () => token.set(''))
  location.reload()
}

/** The logout button, or only the account if a proxy or a certificate has logged the user in. */
export function Account() {
  const current = useObservable(token)
  const isLogin = useObservable(isLoginNeeded)
  const [name, setName] = useState('')
  useEffect(() => {
    readSelf()
      .then(({ account }) => setName(account))
      .catch(() => setName(''))
  }, [current, isLogin])
  if (isLogin) return null
  if (current === '') return name === '' ? null : html`<span class="account" title="Your account">${name}</span>`
  return html`<button class="quiet" type="button" title="Forget the token" onClick=${logOut}>
    ${name === '' ? 'Log out' : html`<span>${name}:</span> log out`}
  </button>`
}
