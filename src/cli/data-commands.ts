// Registers all commands that connect to a cluster, in the order in which the help lists them.
import type { Command } from 'commander'
import {
  registerAdd,
  registerAppend,
  registerDel,
  registerGet,
  registerPut,
  registerTouch,
  registerTxn,
  registerWatch,
} from './data/key-commands.ts'
import { registerPurge } from './data/purge-command.ts'
import { registerHistory } from './history/history-commands.ts'
import { registerElect, registerLease, registerLock } from './data/coordination-commands.ts'
import {
  registerCluster,
  registerCompact,
  registerStatus,
  registerTransferLeader,
  registerUpgrade,
} from './cluster/cluster-commands.ts'
import { registerExport, registerImport } from './import-export/import-export-commands.ts'
import { registerMember } from './cluster/member-commands.ts'
import { registerAuth } from './auth/auth-commands.ts'
import { registerStore } from './stores/store-commands.ts'
import { registerDoctor } from './doctor/doctor-commands.ts'
import { processIo, type DataIo } from './shared/data-io.ts'

export function registerDataCommands(program: Command, io: DataIo = processIo()): void {
  registerPut(program, io)
  registerGet(program, io)
  registerDel(program, io)
  registerHistory(program, io)
  registerAdd(program, io)
  registerAppend(program, io)
  registerTouch(program, io)
  registerTxn(program, io)
  registerWatch(program, io)
  registerLease(program, io)
  registerLock(program, io)
  registerElect(program, io)
  registerCompact(program, io)
  registerPurge(program, io)
  registerExport(program, io)
  registerImport(program, io)
  registerStatus(program, io)
  registerCluster(program, io)
  registerMember(program, io)
  registerStore(program, io)
  registerAuth(program, io)
  registerDoctor(program, io)
  registerTransferLeader(program, io)
  registerUpgrade(program, io)
}
