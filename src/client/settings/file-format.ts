// The format of the settings file. It has one record for each setting, so that processes with different definitions can
// share it.
import type { StoreIdentity } from '../../api/store-identity.ts'
import { crc32 } from '../../lib/checksum.ts'
import { isObject } from '../../lib/objects.ts'
import { jsonIn } from './setting-values.ts'

const FORMAT = 1
/** The file drops its oldest endpoints beyond this number, because addresses may change with every deployment. */
const ENDPOINTS_MAX = 64

/** By key: the text that was in effect at that revision of the store. It is absent if the key was. */
export type SavedSettings = Readonly<Record<string, { readonly revision: number; readonly text?: string | undefined }>>

export interface SettingsContents {
  readonly prefix: string
  readonly store: StoreIdentity
  /** The endpoints of the writers, latest first. They identify the store for a client that no node has responded to. */
  readonly endpoints: readonly string[]
  readonly settings: SavedSettings
}

const checksumOf = (contents: unknown): number => crc32(Buffer.from(JSON.stringify(contents)))

export function encodeContents(contents: SettingsContents): string {
  const fields = { format: FORMAT, ...contents }
  return `${JSON.stringify({ ...fields, checksum: checksumOf(fields) }, undefined, 2)}\n`
}

/** Returns undefined if the text is damaged or has another format. Throws if it is unrelated data. */
export function decodeContents(text: string): SettingsContents | undefined {
  const json = jsonIn(text)
  const { checksum, ...fields } = isObject(json) ? json : {}
  if (checksum === undefined && Object.keys(fields).length > 0) throw new Error('it holds other JSON data')
  if (fields['format'] !== FORMAT || checksum !== checksumOf(fields)) return undefined
  return fields as unknown as SettingsContents
}

/**
 * Returns undefined if the file already has these endpoints, and these revisions or later ones. A restored store has a
 * new ID.
 */
export function mergeContents(
  own: SettingsContents,
  found: SettingsContents | undefined,
): SettingsContents | undefined {
  if (found === undefined || found.store.id !== own.store.id) return own
  const newer = Object.entries(own.settings).filter(
    ([key, { revision }]) => revision > (found.settings[key]?.revision ?? -1),
  )
  const endpoints = [...new Set([...own.endpoints, ...found.endpoints])].slice(0, ENDPOINTS_MAX)
  if (newer.length === 0 && endpoints.every((url) => found.endpoints.includes(url))) return undefined
  return { ...own, endpoints, settings: { ...found.settings, ...Object.fromEntries(newer) } }
}
