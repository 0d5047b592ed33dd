// Standard Schema support, for validating settings and JSON values.

/**
 * The subset of Standard Schema (https://standardschema.dev) that the client uses. Zod, Valibot, ArkType and others
 * implement it. @opaque
 */
export interface StandardSchema {
  readonly '~standard': {
    readonly validate: (value: unknown) => SchemaResult | Promise<SchemaResult>
  }
}

export type SchemaResult =
  | { readonly value: unknown; readonly issues?: undefined }
  | { readonly issues: readonly SchemaIssue[] }

export interface SchemaIssue {
  readonly message: string
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
}

/** A Standard Schema that produces a `T`. @opaque */
export interface WithOutput<T> {
  readonly '~standard': { readonly types?: { readonly output: T } | undefined }
}

export interface WithInput<T> {
  readonly '~standard': { readonly types?: { readonly input: T } | undefined }
}

/** The type that a schema produces, or `unknown` if it declares none. @opaque */
export type SchemaOutput<S> = S extends WithOutput<infer T> ? T : unknown

export const isSchema = (value: unknown): value is StandardSchema =>
  (typeof value === 'object' || typeof value === 'function') && value !== null && '~standard' in value

export const issuesText = (issues: readonly SchemaIssue[]): string => issues.map(issueText).join('; ')

function issueText({ message, path = [] }: SchemaIssue): string {
  const names = path.map((part) => String(typeof part === 'object' ? part.key : part))
  return names.length === 0 ? message : `${names.join('.')}: ${message}`
}
