// Arguments, options and help of `quorate auth`. The implementation is loaded on demand.
import { InvalidArgumentError, Option } from 'commander'
import type { Command } from 'commander'
import type { DataIo } from '../shared/data-io.ts'
import { milliseconds, withCommonOptions } from '../shared/data-options.ts'
import type { AccountOptions, RoleOptions, TokenOptions } from './auth.ts'
import type { RescueOptions } from './rescue.ts'
import type { CommonOptions } from '../shared/data-options.ts'

const EXIT_CODES = `
Exit codes: 0 done, 1 refused: the message says why, 2 wrong usage, 5 no node could do it (nothing was changed), 6 the outcome
is unknown: look with quorate auth list.`

const HELP = `
Without accounts, whoever reaches a node may do everything. To change that while the cluster is in use:
  quorate auth init --output admin.token           the first administrator; nothing is refused yet
  export QUORATE_TOKEN_FILE=admin.token
  quorate auth role web --read config/ --write services/web/ --lock jobs/
  quorate auth account shop web                    the account shop has the role web
  quorate auth token shop --output shop.token      for the program
  quorate auth list                                shows requests that would be refused
  quorate auth mode enforce
${EXIT_CODES}`

const INIT_HELP = `
The token of the account admin is written once. Requests without a token still pass, and are counted for quorate auth list.

Example:
  quorate auth init --output admin.token

Exit codes: 0 done, 1 there are accounts already, 5 no node could do it.`

const ROLE_HELP = `
PREFIX '' means everything; a prefix that ends with = means one key or lock of exactly this name. A role is replaced as a
whole.

Examples:
  quorate auth role web --read config/ --write services/web/ --lock jobs/
  quorate auth role reader --read ''
  quorate auth role monitoring --cluster status --cluster metrics
  quorate auth role web --remove
${EXIT_CODES}`

const ACCOUNT_HELP = `
Examples:
  quorate auth account shop web reader
  quorate auth account ops admin                   the role admin may do everything
  quorate auth account shop --remove               with its tokens
${EXIT_CODES}`

const TOKEN_HELP = `
The token is written once, and nobody can read it again. An account can have several, so that they can be exchanged one by one.

Examples:
  quorate auth token shop --output shop.token
  quorate auth token shop --ttl 720h --note "until the new one is rolled out"
${EXIT_CODES}`

const REVOKE_HELP = `
From the success on, no request with the token has any effect, through any node.

Example:
  quorate auth revoke 1f0c9a7be2d34410             the id from quorate auth list
${EXIT_CODES}`

const MODE_HELP = `
  permissive   requests without permission pass, and are counted
  enforce      they are refused
  off          nobody needs a token, except to change accounts

Example:
  quorate auth mode enforce
${EXIT_CODES}`

const RESCUE_HELP = `
For the day when no administrator's token is left. Whoever has the secret of the nodes can do everything anyway.

Example:
  quorate auth rescue --peer 10.0.0.1:7701 --peer-secret-file secret --output admin.token

Exit codes: 0 done, 1 refused, 2 wrong usage, 5 the node could not do it.`

export function registerAuth(program: Command, io: DataIo): void {
  const auth = program
    .command('auth')
    .summary('accounts, roles and tokens')
    .description('Decides who may do what.')
    .addHelpText('after', HELP)
  registerInit(auth, io)
  registerShow(auth, io)
  registerRole(auth, io)
  registerAccount(auth, io)
  registerTokens(auth, io)
  withCommonOptions(
    auth
      .command('mode')
      .summary('count or refuse requests without permission')
      .description('Decides what happens to requests without permission.')
      .addArgument(
        auth.createArgument('<MODE>', 'permissive, enforce or off').choices(['permissive', 'enforce', 'off']),
      ),
  )
    .addHelpText('after', MODE_HELP)
    .action(async (mode: 'permissive' | 'enforce' | 'off', options: CommonOptions) => {
      const { change } = await import('./auth.ts')
      await change(io, { mode }, `mode: ${mode}`, options)
    })
}

function registerInit(auth: Command, io: DataIo): void {
  withTokenOptions(
    auth.command('init').summary('make the first administrator').description('Makes the first administrator.'),
  )
    .addHelpText('after', INIT_HELP)
    .action(async (options: TokenOptions) => {
      const { init } = await import('./auth.ts')
      await init(io, options)
    })
  auth
    .command('rescue')
    .summary('make an administrator with the secret of the nodes')
    .description('Makes a token for the account admin, with the secret of the nodes.')
    .requiredOption('--peer <HOST:PORT>', 'peer address of a running node')
    .requiredOption('--peer-secret-file <FILE>', 'file with the secret that the nodes share')
    .option(...OUTPUT)
    .addHelpText('after', RESCUE_HELP)
    .action(async (options: RescueOptions) => {
      const { rescue } = await import('./rescue.ts')
      await rescue(io, options)
    })
}

function registerShow(auth: Command, io: DataIo): void {
  withCommonOptions(
    auth
      .command('list')
      .summary('show accounts, roles and tokens')
      .description('Shows accounts, roles and tokens, and what would be refused.'),
  ).action(async (options: CommonOptions) => {
    const { list } = await import('./auth.ts')
    await list(io, options)
  })
  withCommonOptions(
    auth.command('self').summary('show whose token you use').description('Shows the account of the token in use.'),
  ).action(async (options: CommonOptions) => {
    const { self } = await import('./auth.ts')
    await self(io, options)
  })
}

function registerRole(auth: Command, io: DataIo): void {
  withCommonOptions(
    auth
      .command('role')
      .summary('set or remove a role')
      .description('Says what a role allows.')
      .argument('<NAME>', 'the role', name)
      .option('--read <PREFIX>', 'read and watch these keys; can be repeated, as the others', collect)
      .option('--write <PREFIX>', 'write these keys', collect)
      .option('--lock <PREFIX>', 'use these locks and elections', collect)
      .addOption(
        new Option('--cluster <RIGHT>', 'status, metrics, backup or admin')
          .choices(['status', 'metrics', 'backup', 'admin'])
          .argParser(collect),
      )
      .option('--remove', 'remove the role'),
  )
    .addHelpText('after', ROLE_HELP)
    .action(async (role: string, options: RoleOptions) => {
      const { setRole } = await import('./auth.ts')
      await setRole(io, role, options)
    })
}

function registerAccount(auth: Command, io: DataIo): void {
  withCommonOptions(
    auth
      .command('account')
      .summary('set or remove an account')
      .description('Gives an account its roles.')
      .argument('<NAME>', 'the account', name)
      .argument('[ROLE...]', 'its roles')
      .option('--remove', 'remove the account and its tokens'),
  )
    .addHelpText('after', ACCOUNT_HELP)
    .action(async (account: string, roles: string[], options: AccountOptions) => {
      const { setAccount } = await import('./auth.ts')
      await setAccount(io, account, roles, options)
    })
}

function registerTokens(auth: Command, io: DataIo): void {
  withTokenOptions(
    auth
      .command('token')
      .summary('make a token for an account')
      .description('Makes a token for an account.')
      .argument('<ACCOUNT>', 'the account', name),
  )
    .addHelpText('after', TOKEN_HELP)
    .action(async (account: string, options: TokenOptions) => {
      const { createToken } = await import('./auth.ts')
      await createToken(io, account, options)
    })
  withCommonOptions(
    auth
      .command('revoke')
      .summary('end tokens')
      .description('Ends tokens at once.')
      .argument('<ID...>', 'ids of tokens'),
  )
    .addHelpText('after', REVOKE_HELP)
    .action(async (ids: string[], options: CommonOptions) => {
      const { change } = await import('./auth.ts')
      await change(io, { revoke: ids }, `revoked: ${ids.join(' ')}`, options)
    })
}

const OUTPUT = ['--output <FILE>', 'write the token to this new file, for your eyes only (default: stdout)'] as const

const withTokenOptions = (command: Command): Command =>
  withCommonOptions(
    command
      .option(...OUTPUT)
      .option('--ttl <TIME>', 'how long the token is valid (default: until it is revoked)', milliseconds)
      .option('--note <TEXT>', 'what it is for'),
  )

function name(text: string): string {
  if (/^[A-Za-z0-9][\w.@-]{0,63}$/.test(text)) return text
  throw new InvalidArgumentError('A name has letters, digits and . _ @ - and at most 64 characters.')
}

/** Accumulates the values of a repeatable option. */
const collect = (item: string, list: readonly string[] = []): string[] => [...list, item]
