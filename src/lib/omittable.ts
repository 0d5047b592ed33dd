// Adds members to a released type that applications both construct and read.

/** A type that has no values, but that the compiler treats as containing `void`. See `Omittable`. */
type NoValue = void & { readonly tag: 1 } & { readonly tag: 2 }

/**
 * Makes properties optional in an object literal without adding `undefined` to their type when they are read. This
 * works because the compiler adds `undefined` to an optional property of a mapped type only if the property's type does
 * not already contain `void`.
 */
export type Omittable<T, Optional = Partial<T>> = { [K in keyof Optional]: T[K & keyof T] | NoValue }
