// The application shell: navigation, the active view, and the status and notifications shown on every view.
import { render } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { html } from './components/html.ts'
import { Icon, IconButton } from './components/icons.ts'
import { Notifications, ConfirmationDialog } from './components/notifications.ts'
import { route } from './components/router.ts'
import { useObservable } from './components/store.ts'
import { focusHome } from './components/focus.ts'
import { VIEWS, type ViewName } from './model/route.ts'
import { pollHealth } from './api-client/health.ts'
import { pollMetrics } from './api-client/metrics.ts'
import { isLoginNeeded } from './api-client/request.ts'
import { ownStore, pollOwnStore, pollStores } from './api-client/stores.ts'
import { Clients } from './views/clients.ts'
import { Cluster } from './views/cluster.ts'
import { Metrics } from './views/metrics.ts'
import { Jump, JumpButton } from './views/jump.ts'
import { Keys } from './views/keys.ts'
import { Live } from './views/live.ts'
import { Locks } from './views/locks.ts'
import { Account, Login } from './views/login.ts'
import { Shortcuts, useShortcuts } from './views/shortcuts.ts'
import { Banner, Main, ClusterBadge } from './views/status.ts'
import { StoreSwitcher } from './views/stores.ts'
import { toggleTheme } from './components/theme.ts'

const TITLES: Readonly<Record<ViewName, string>> = {
  keys: 'Keys',
  live: 'Live',
  cluster: 'Cluster',
  locks: 'Locks',
  figures: 'Metrics',
  clients: 'Clients',
}
const CONTENT = { keys: Keys, live: Live, cluster: Cluster, locks: Locks, figures: Metrics, clients: Clients }

function App() {
  const { view } = useObservable(route)
  const isLogin = useObservable(isLoginNeeded)
  const [isHelp, setHelp] = useState(false)
  const [isJump, setJump] = useState(false)
  useEffect(() => {
    const ends = isLogin ? [] : [pollHealth(), pollMetrics(), pollStores()]
    return () => ends.forEach((end) => end())
  }, [isLogin])
  useShortcuts({ onHelp: () => setHelp(true), onJump: () => setJump(!isLogin) })
  useEffect(pollOwnStore, [])
  useEffect(focusHome, [view, isLogin])
  const store = useObservable(ownStore)?.name
  useEffect(() => {
    document.title = [TITLES[view], store, 'Quorate'].filter((part) => part !== undefined).join(' · ')
  }, [view, store])
  return html`
    <header class="top">
      <a class="brand" href="#/keys/"><i class="mark"></i>quorate</a>
      <${StoreSwitcher} />
      <nav aria-label="Views">
        ${VIEWS.map(
          (name) =>
            html`<a href=${`#/${name}/`} aria-current=${name === view ? 'page' : undefined}>
              <${Icon} name=${name} /><span>${TITLES[name]}</span>
            </a>`,
        )}
      </nav>
      ${!isLogin && html`<${JumpButton} onClick=${() => setJump(true)} /><${ClusterBadge} />`}
      <${Account} />
      <${IconButton} icon="theme" label="Switch theme" onClick=${toggleTheme} />
    </header>
    ${!isLogin && html`<${Banner} />`}
    <${Main}>${isLogin ? html`<${Login} />` : html`<${CONTENT[view]} />`}<//>
    ${isJump && html`<${Jump} onClose=${() => setJump(false)} />`}
    <${Shortcuts} isOpen=${isHelp} onOpen=${setHelp} />
    <${Notifications} />
    <${ConfirmationDialog} />
  `
}

// A click can replace the element under the pointer. The second click of a double click must not act on the new one.
let firstClicked: Element | undefined
addEventListener(
  'click',
  (event) => {
    const target = event.target as Element
    const clicked = target.closest('a, button, label, [role=option]') ?? target
    const isSecond = event.detail > 1
    if (!isSecond) firstClicked = clicked
    if (clicked === firstClicked) return
    event.preventDefault()
    event.stopPropagation()
  },
  { capture: true },
)

render(html`<${App} />`, document.body)
