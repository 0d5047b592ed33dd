// The error thrown for an invalid configuration.

/**
 * The error for an invalid configuration, with every problem that was found. The CLI prints one per line and exits with
 * the usage error code.
 */
export class ConfigError extends Error {
  override readonly name = 'ConfigError'
  /** One message for each problem. */
  readonly problems: readonly string[]

  constructor(problems: readonly string[]) {
    super(problems.join('\n'))
    this.problems = problems
  }
}
