// The store switcher in the header, and the table of stores in the Cluster view. Both are hidden without stores.
import type { StoreStatus } from '../../api/json/stores.ts'
import { ownStore, storeList } from '../api-client/stores.ts'
import { html } from '../components/html.ts'
import { route } from '../components/router.ts'
import { useObservable } from '../components/store.ts'
import { count, size } from '../model/format.ts'
import { STORE_HEALTH, storeLinks, storeUrl } from '../model/stores.ts'

/** Each store is a separate origin, so the browser keeps a separate token for it. */
export function StoreSwitcher() {
  const self = useObservable(ownStore)
  const list = useObservable(storeList) ?? (self && { self, stores: [] })
  const { view } = useObservable(route)
  const links = list === undefined ? [] : storeLinks(list, location.href)
  if (list === undefined || links.length === 0) return null
  const open = (event: Event): void => {
    const select = event.target as HTMLSelectElement
    const { url } = links[select.selectedIndex]!
    // This page stays visible if the user cancels the navigation, and the Back button may restore it.
    select.value = list.self.name
    location.assign(`${url}#/${view}/`)
  }
  return html`<select class="switcher" aria-label="Store" value=${list.self.name} onChange=${open}>
    ${links.map(({ name, url }) => html`<option value=${name} disabled=${url === undefined && name !== list.self.name}>${name}</option>`)}
  </select>`
}

const COLUMNS = ['Store', 'Health', 'Port', 'Machines', 'Leader', 'Size']

export function StoreTable() {
  const list = useObservable(storeList)
  if (list === undefined || list.stores.length === 0) return null
  const { stores, current, isOutdated } = list
  return html`
    <h1 class="heading">Stores <span class="hint">${count(stores.length)}</span></h1>
    ${(!current || isOutdated) && html`<p class="strip warning" role="status">This list may be out of date.</p>`}
    <table>
      <thead>
        <tr>
          ${COLUMNS.map((column) => html`<th>${column}</th>`)}
        </tr>
      </thead>
      <tbody>
        ${stores.map((store) => html`<${StoreRow} key=${store.id} store=${store} />`)}
      </tbody>
    </table>
  `
}

function StoreRow({ store }: { store: StoreStatus }) {
  const { name, offset, health, problems, port, machines, leader, dbBytes } = store
  const url = storeUrl(location.href, offset)
  return html`<tr>
    <td>${url === undefined ? name : html`<a href=${`${url}#/cluster/`}>${name}</a>`}</td>
    <td>
      <i class=${`dot ${STORE_HEALTH[health]}`}></i>${health}
      ${problems.map((problem) => html`<div class="hint">${problem}</div>`)}
    </td>
    <td><span class="narrow hint">port </span>${port}</td>
    <td>${machines.join(', ')}</td>
    <td><span class="narrow hint">leader </span>${leader ?? 'none'}</td>
    <td>${dbBytes === null ? 'unknown' : size(dbBytes)}</td>
  </tr>`
}
