// Derives the configuration of a store's node from that of its machine.
import { format, parse } from 'node:path'
import { storeMemberName, type StoreRow } from '../api/stores.ts'
import type { InitialMember, NodeConfig } from '../server/config/index.ts'
import { shift, shiftPeer, shiftUrl } from '../server/catalog/ports.ts'
import { nodeDirectory } from './store-directory.ts'

export function childConfig(
  machine: NodeConfig,
  row: StoreRow,
  { bootstraps, join }: { readonly bootstraps: boolean; readonly join: readonly string[] },
): NodeConfig {
  const { id, name, offset, bootstrap } = row
  const { advertise, auditFile, backup } = machine
  return {
    ...machine,
    name: storeMemberName(name, machine.name),
    dataDir: nodeDirectory(machine.dataDir, id),
    listen: shift(machine.listen, offset),
    peerListen: shift(machine.peerListen, offset),
    peerAdvertise: shiftPeer(machine.peerAdvertise, offset),
    advertise: advertise && shiftUrl(advertise, offset),
    clusterToken: id,
    initialCluster: bootstraps ? initialMembers(row) : [],
    join,
    // `stop` protects against an unmounted disk. That cannot apply here, because the store's record is on this disk.
    whenLost: 'rejoin',
    // The supervisor raises the version when `main` does.
    upgrade: 'manual',
    // The machine waits before it stops its children.
    shutdownDelayMs: 0,
    adminTokenHash: bootstrap?.adminTokenHash ?? undefined,
    adminTokenProblem: undefined,
    auditFile: auditFile && withInfix(auditFile, name),
    // The cluster id is new, so an unreachable destination need not delay the bootstrap.
    backup: backup && { ...backup, foundsEmpty: true },
  }
}

const initialMembers = ({ name, machines, bootstrap }: StoreRow): InitialMember[] =>
  machines
    .map((machine, index) => ({ name: storeMemberName(name, machine), peer: bootstrap!.peers[index]! }))
    .sort((a, b) => (a.name < b.name ? -1 : 1))

/** Maps `audit.log` to `audit.orders.log`. Devices such as `/dev/stdout` are shared. */
function withInfix(path: string, infix: string): string {
  if (path.startsWith('/dev/')) return path
  const { dir, name, ext } = parse(path)
  return format({ dir, name: `${name}.${infix}`, ext })
}
