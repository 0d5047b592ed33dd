// The Cluster view: overall health, the state of each member, and operator actions.
import { messageOf } from '../../lib/errors.ts'
import type { ClusterStatus, MemberStatus, NodeStatus } from '../../api/json/status.ts'
import { highlightProps } from '../components/highlight.ts'
import { html } from '../components/html.ts'
import { Command } from '../components/command.ts'
import { Menu } from '../components/menu.ts'
import { confirmAction, notify } from '../components/notifications.ts'
import { Page } from '../components/page.ts'
import { route } from '../components/router.ts'
import { useObservable } from '../components/store.ts'
import { finishUpgradeAction, actionsFor, cancelChangeAction, type ClusterAction } from '../model/cluster-actions.ts'
import { backupText, changeText, count, duration, size, roleOf, stateOf } from '../model/format.ts'
import { headlineOf } from '../model/headline.ts'
import { backupScope } from '../model/stores.ts'
import { refreshHealth, useHealth } from '../api-client/health.ts'
import { BASE_URL, request, token } from '../api-client/request.ts'
import { storeList, useIsMain } from '../api-client/stores.ts'
import { StoreTable } from './stores.ts'

async function runAction({ name, method, path, body, effect, isDangerous }: ClusterAction): Promise<void> {
  if (!(await confirmAction({ title: `${name}?`, text: effect, action: name, isDangerous }))) return
  try {
    await request(path, { method, timeoutMs: 30_000, ...(body === undefined ? {} : { body: JSON.stringify(body) }) })
    notify('Done')
  } catch (error) {
    notify(messageOf(error), { isError: true })
  }
  await refreshHealth()
}

export function Cluster() {
  const { isCurrent, failure, ageMs, cluster, status } = useHealth()
  if (isCurrent && cluster !== undefined && status !== undefined)
    return html`<${Page} label="Cluster"><${Overview} cluster=${cluster} status=${status} /><//>`
  const isForbidden = isCurrent && status !== undefined
  return html`
    <${Page} label="Cluster">
      <h1 class="sentence">
        <i class=${failure === undefined ? 'dot' : 'dot bad'}></i>
        ${isForbidden ? 'This account has no permission to view the cluster' : failure === undefined ? 'Loading …' : `No response for ${duration(ageMs)}`}
      </h1>
      ${failure !== undefined && cluster !== undefined && html`<${LastMembers} cluster=${cluster} self=${status?.name} />`}
    <//>
  `
}

/** While this node is unreachable, the state of the members is unknown, so only links to them are shown. */
const LastMembers = ({ cluster: { members }, self }: { cluster: ClusterStatus; self: string | undefined }) => html`
  <p class="hint">The cluster status is unavailable from this node. Try another member:</p>
  <div class="cards">
    ${members
      .filter(({ name }) => name !== self)
      .map(
        ({ id, name, url, peer }) => html`
          <article class="card" key=${id}>
            <h2><i class="dot"></i>${name}</h2>
            <p>${url === null ? peer : html`<a href=${url} rel="noreferrer">${url}</a>`}</p>
          </article>
        `,
      )}
  </div>
`

function Overview({ cluster, status }: { cluster: ClusterStatus; status: NodeStatus }) {
  const { checks } = useHealth()
  const stores = useObservable(storeList)?.stores
  const { health: state, text, meaning } = headlineOf(cluster, { status, checks, stores })
  const { change } = cluster
  const isMain = useIsMain()
  const [upgrade, cancel] = isMain ? [finishUpgradeAction(cluster), cancelChangeAction(cluster)] : []
  return html`
    <header>
      <h1 class="sentence"><i class=${`dot ${state}`}></i>${text}</h1>
      <p class="meaning">${meaning}</p>
    </header>
    ${
      change !== undefined &&
      html`<p class="strip warning" role="status">
        <span>${changeText(change)}</span>
        ${cancel !== undefined && html`<button type="button" onClick=${() => void runAction(cancel)}>${cancel.name}</button>`}
      </p>`
    }
    ${
      upgrade !== undefined &&
      html`<p class="strip">
        <span>All members run the new release.</span>
        <button type="button" onClick=${() => void runAction(upgrade)}>${upgrade.name}</button>
      </p>`
    }
    <div class="cards">
      ${cluster.members.map((member) => html`<${Member} key=${member.id} member=${member} cluster=${cluster} own=${status.name} />`)}
    </div>
    <${StoreTable} />
    <div class="cards">
      ${isMain && html`<${AddMember} cluster=${cluster} />`}
      <${ThisNode} status=${status} />
      <${Backup} status=${status} />
    </div>
  `
}

interface MemberProps {
  readonly member: MemberStatus
  readonly cluster: ClusterStatus
  /** The name of the node that served the UI. */
  readonly own: string
}

/** Formats a member's replication lag. The leader's lag is zero by definition. */
const lagOf = ({ lagEntries, role }: MemberStatus): string => {
  if (lagEntries === null) return 'unknown'
  if (lagEntries === 0 || role === 'leader') return '0 entries'
  return lagEntries === 1 ? '1 entry' : `${count(lagEntries)} entries`
}

function Member({ member, cluster, own }: MemberProps) {
  const { name, url, version, peer, zone } = member
  const { health: state, text } = stateOf(member, cluster.tolerance !== null)
  const role = roleOf(member)
  // The catalog decides the members of a store, and would revert changes made here.
  const isMain = useIsMain()
  const actions = actionsFor(member, cluster).filter(({ path }) => isMain || path === '/v1/leader/transfer')
  const { prefix } = useObservable(route)
  return html`
    <article class=${role === 'Leader' ? 'card leader' : 'card'} ...${highlightProps(prefix === name)}>
      <h2>
        <i class=${`dot ${state}`}></i>${name}
        <span class="badge">${role}</span>
        ${name === own && html`<span class="hint">this node</span>`}
      </h2>
      ${
        actions.length > 0 &&
        html`<${Menu}
          label=${`Actions for ${name}`}
          items=${actions}
          onChoose=${(action: ClusterAction) => void runAction(action)}
        />`
      }
      <p>${text}</p>
      <dl>
        ${
          cluster.members.some((other) => other.zone !== undefined) &&
          html`<dt>Zone</dt>
            <dd>${zone ?? 'unknown'}</dd>`
        }
        <dt>Lag</dt>
        <dd>${lagOf(member)}</dd>
        <dt>Version</dt>
        <dd>${version ?? 'unknown'}</dd>
        <dt>Address</dt>
        <dd>${url === null ? peer : html`<a href=${url} rel="noreferrer">${url.replace(/^https?:\/\//, '')}</a>`}</dd>
      </dl>
    </article>
  `
}

/** Suggests an unused member name, such as n4. */
function freeName({ members }: ClusterStatus): string {
  const names = new Set(members.map(({ name }) => name))
  let number = members.length + 1
  while (names.has(`n${number}`)) number++
  return `n${number}`
}

const AddMember = ({ cluster }: { cluster: ClusterStatus }) => html`
  <article class="card">
    <h2>Add a member</h2>
    <p>Run this to get the start command for a new node, which then joins automatically.</p>
    <${Command} text=${`quorate member add ${freeName(cluster)} --endpoints ${BASE_URL}`} />
  </article>
`

function ThisNode({ status }: { status: NodeStatus }) {
  const { checks } = useHealth()
  const failed = Object.entries(checks ?? {}).filter(([, state]) => state !== 'ok')
  return html`
    <article class="card">
      <h2>This node (${status.name})</h2>
      <p>
        ${
          checks === undefined
            ? 'Health checks are unavailable.'
            : failed.length === 0
              ? 'All health checks pass.'
              : failed.map(([name, state]) => html`<span><i class="dot bad"></i> ${name}: ${state}. </span>`)
        }
      </p>
      <dl>
        <dt>Log size</dt>
        <dd>${size(status.logBytes)}</dd>
        <dt>State size</dt>
        <dd>${size(status.dbBytes)}</dd>
        <dt>Uptime</dt>
        <dd>${duration(status.uptimeMs)}</dd>
      </dl>
    </article>
  `
}

function Backup({ status: { backup } }: { status: NodeStatus }) {
  const { keys, omitted } = backupScope(useObservable(storeList))
  return html`
    <article class="card">
      <h2>Backup</h2>
      <p>${backup === undefined ? `Save ${keys} to a file for quorate restore.` : backupText(backup)}</p>
      ${
        useObservable(token) === ''
          ? html`<p>
              <a class="button" href=${`${BASE_URL}/v1/backup`} download="quorate.backup">Download a backup</a>
            </p>`
          : html`<${Command} text=${`quorate backup quorate.backup --endpoints ${BASE_URL}`} />`
      }
      ${
        omitted.length > 0 &&
        html`<p>That file does not include ${omitted.join(', ')}. To save every store:</p>
          <${Command} text=${`quorate backup backups --all-stores --endpoints ${BASE_URL}`} />`
      }
    </article>
  `
}
