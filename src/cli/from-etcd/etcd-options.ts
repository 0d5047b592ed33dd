// The options of `quorate import --from-etcd`. Every CLI invocation loads this file, so keep its imports small.
import { InvalidArgumentError, Option, type Command } from 'commander'
import { unquoted } from '../../server/config/raw-values.ts'
import { withVariable } from '../shared/data-options.ts'
import { parseUrl } from '../../lib/url.ts'

export interface EtcdOptions {
  readonly fromEtcd: readonly string[]
  /** If false, the import exits after the initial comparison. */
  readonly follow?: boolean
  readonly replace?: true
  /** `NAME`, or `NAME:PASSWORD` as in `etcdctl`. */
  readonly etcdUser?: string
  /** This option and the following ones are file paths. */
  readonly etcdPasswordFile?: string
  readonly etcdCa?: string
  readonly etcdCert?: string
  readonly etcdKey?: string
}

const PORT = 2379
const EXPECTED = 'It must be a comma-separated list of etcd endpoints, such as http://10.0.0.1:2379.'

/** Splits and validates a comma-separated list of endpoints. The scheme and port are optional. */
export function etcdEndpoints(text: string): string[] {
  const endpoints = unquoted(text)
    .split(',')
    .map((each) => each.trim())
    .filter((each) => each !== '')
  if (endpoints.length === 0) throw new InvalidArgumentError(EXPECTED)
  for (const endpoint of endpoints) etcdOrigin(endpoint, false)
  return endpoints
}

export function etcdOrigin(text: string, hasTls: boolean): string {
  const whole = /^[a-z]+:\/\//i.test(text) ? text : `${hasTls ? 'https' : 'http'}://${text}`
  if (parseUrl(whole) === undefined) throw new InvalidArgumentError(EXPECTED)
  const url = new URL(whole)
  if (url.username !== '') throw new InvalidArgumentError('Specify the user with --etcd-user, not in the address.')
  if (!['http:', 'https:'].includes(url.protocol) || !['', '/'].includes(url.pathname + url.search + url.hash))
    throw new InvalidArgumentError(EXPECTED)
  // `URL` drops an explicit port if it is the scheme's default.
  const isNamed = url.port !== '' || /:\d+\/?$/.test(whole)
  return isNamed ? url.origin : `${url.origin}:${PORT}`
}

/** The environment variables are the same as for `etcdctl`. */
export const withEtcdOptions = (command: Command): Command =>
  command
    .addOption(
      new Option(
        '--from-etcd <URLS>',
        'import from a running etcd instead of FILE, and follow its changes until Ctrl-C',
      )
        .argParser(etcdEndpoints)
        .conflicts(['ifAbsent', 'incomplete']),
    )
    .addOption(new Option('--follow').hideHelp())
    .option('--no-follow', 'with --from-etcd: exit after the initial copy')
    .option('--replace', 'with --from-etcd: overwrite keys that other clients have changed in this store')
    .addOption(withVariable(new Option('--etcd-user <NAME>', 'etcd user name, or NAME:PASSWORD'), 'ETCDCTL_USER'))
    .option('--etcd-password-file <FILE>', 'file that contains the password (or set ETCDCTL_PASSWORD)')
    .addOption(
      withVariable(
        new Option('--etcd-ca <FILE>', 'CA certificate for verifying etcd; makes HTTPS the default'),
        'ETCDCTL_CACERT',
      ),
    )
    .addOption(withVariable(new Option('--etcd-cert <FILE>', 'client certificate for etcd'), 'ETCDCTL_CERT'))
    .addOption(withVariable(new Option('--etcd-key <FILE>', 'private key for --etcd-cert'), 'ETCDCTL_KEY'))
