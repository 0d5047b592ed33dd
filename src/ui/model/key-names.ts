// Key names in the UI. A key is arbitrary bytes, so it is held as a string with one character per byte and decoded only
// for display.

export type UiKey = string

const ASCII = /^[\0-\x7f]*$/

export const keyOfText = (text: string): UiKey => (ASCII.test(text) ? text : fromBytes(new TextEncoder().encode(text)))

/** Returns undefined if the key is not valid UTF-8. */
export function textOfKey(key: UiKey): string | undefined {
  if (ASCII.test(key)) return key
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(toBytes(key))
  } catch {
    return undefined
  }
}

const toBytes = (key: UiKey): Uint8Array<ArrayBuffer> => Uint8Array.from(key, (unit) => unit.charCodeAt(0))

export function fromBytes(bytes: Uint8Array): UiKey {
  let key = ''
  for (const byte of bytes) key += String.fromCharCode(byte)
  return key
}

export const toBase64url = (key: UiKey): string =>
  btoa(key).replaceAll('+', '-').replaceAll('/', '_').replace(/=+$/, '')

export const fromBase64url = (text: string): UiKey => atob(text.replaceAll('-', '+').replaceAll('_', '/'))

/** Decodes a field such as `key` or `prefix`, which the API sends as `key64` or `prefix64` if it is not valid UTF-8. */
export const keyOfDocument = (text: string | undefined, base64url: string | undefined): UiKey =>
  text === undefined ? fromBase64url(base64url ?? '') : keyOfText(text)

/** Matches characters that are invisible, such as a final space, or that change the text direction. */
const INVISIBLE = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]|\p{Zs}(?=\/|$)/gu
const escape = (unit: string): string => {
  const code = unit.codePointAt(0)!
  return code < 0x100 ? `\\x${code.toString(16).padStart(2, '0')}` : `\\u{${code.toString(16)}}`
}

/** Formats a key for display. Two different keys can have the same label only if one contains a backslash. */
export function labelOf(key: UiKey): string {
  const text = textOfKey(key)
  if (text !== undefined) return text.replaceAll(INVISIBLE, escape)
  return key.replaceAll(/[^\x20-\x7e]/g, escape)
}

/**
 * Returns the text for editing a name in an input, and the function that reads it back. If an input cannot hold the
 * name as it is, bytes are written as `\xff`, so that those which the user does not edit are preserved.
 */
export function editableName(key: UiKey): { readonly text: string; readonly parse: (text: string) => UiKey } {
  const text = textOfKey(key)
  if (text !== undefined && !/\p{Cc}/u.test(text)) return { text, parse: keyOfText }
  const parse = (typed: string): UiKey =>
    keyOfText(typed).replaceAll(/\\x([0-9a-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
  return { text: key.replaceAll(/[^\x20-\x7e]|\\/g, escape), parse }
}

/** Returns the folder that a prefix is in: everything up to and including its last slash. */
export const folderOf = (prefix: UiKey): UiKey => prefix.slice(0, prefix.lastIndexOf('/') + 1)

/**
 * Returns the direct subfolder of `folder` that contains `key`, if any. The key list selects this subfolder after the
 * user navigates up.
 */
export function childFolderOf(key: UiKey, folder: UiKey): UiKey | undefined {
  const end = key.startsWith(folder) ? key.indexOf('/', folder.length) : -1
  return end === -1 ? undefined : key.slice(0, end + 1)
}

/**
 * Returns the key names that the user may have meant: the exact input, the trimmed input, and the trimmed input without
 * leading slashes.
 */
export function spellingsOf(typed: UiKey): readonly UiKey[] {
  const trimmed = typed.replaceAll(/^[ \t]+|[ \t]+$/g, '')
  return [...new Set([typed, trimmed, trimmed.replace(/^\/+/, '')])].filter((name) => name !== '')
}

/** Returns the parent folder of a key or folder. A trailing slash is ignored. */
export const parentOf = (key: UiKey): UiKey => key.slice(0, key.slice(0, -1).lastIndexOf('/') + 1)

/** Percent-encodes a key for use in a URL. Slashes are not encoded. */
export const encodeKey = (key: UiKey): string =>
  key.replaceAll(/[^\w/.~:@-]/g, (unit) => `%${unit.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`)

export const decodeKey = (text: string): UiKey =>
  text.replaceAll(/%([0-9a-f]{2})/gi, (_, digits: string) => String.fromCharCode(Number.parseInt(digits, 16)))
