// The forms of names and ids. Settings, requests, JSON schemas and decoders all use these definitions.

/** The id of a node, a cluster, a store, a session or a token. */
export const HEX_ID = /^[0-9a-f]{16}$/
export const isHexId = (value: unknown): value is string => typeof value === 'string' && HEX_ID.test(value)

export const MEMBER_NAME = /^[A-Za-z0-9._-]{1,64}$/
export const MEMBER_NAME_FORM = '1 to 64 letters, digits, dots, underscores or hyphens'
export const isMemberName = (value: unknown): value is string => typeof value === 'string' && MEMBER_NAME.test(value)

export const LEASE_ID = /^(?!0{16})[0-7][0-9a-f]{15}$/
export const LEASE_ID_FORM = 'a lease id (a positive int64 written as 16 lowercase hexadecimal digits)'
export const isLeaseId = (value: unknown): value is string => typeof value === 'string' && LEASE_ID.test(value)

/** The random id of a data directory. */
export const INCARNATION = /^[0-9a-f]{32}$/
