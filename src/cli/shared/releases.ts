// The releases that the members of a cluster run.

/** The distinct releases, oldest first. As text, 0.10.0 would sort before 0.9.0. */
export const releasesOf = (members: readonly { readonly version: string | null }[]): string[] =>
  [...new Set(members.flatMap(({ version }) => version ?? []))].sort((one, other) =>
    one.localeCompare(other, 'en', { numeric: true }),
  )
