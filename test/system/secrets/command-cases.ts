// The flags of the CLI, and the commands with which client-and-cli.isolated.test.ts tests those that carry secrets.
import { buildProgram } from '../../../src/cli/main.ts'

const descendants = (command, path) =>
  command.commands.flatMap((child) => [
    [[...path, child.name()].join(' '), child],
    ...descendants(child, [...path, child.name()]),
  ])
const COMMANDS = new Map(descendants(buildProgram(), []).filter(([name]) => !/^(serve|dev)/.test(name)))
export const OPTIONS = [...COMMANDS].flatMap(([command, { options }]) => options.map((option) => ({ command, option })))

/** Arguments with which each command gets as far as using its secrets. They name only the test's own servers. */
export const ARGUMENTS = {
  get: () => ['key'],
  'auth rescue': ({ host, absent }) => ['--peer', host, '--peer-secret-file', absent],
  'backup create': () => ['s3://backups/new', '--all-stores'],
  'backup list': () => ['s3://backups/none'],
  'backup verify': () => ['s3://backups/none'],
  restore: ({ absent }) => ['s3://backups/none', '--data-dir', absent, '--name', 'n1', '--copy'],
  import: ({ host, files }) => [
    '--from-etcd',
    host,
    '--no-follow',
    '--etcd-user',
    'a:b',
    '--etcd-cert',
    files.cert,
    '--etcd-key',
    files.key,
  ],
  // Without --local-dir, it exits before it joins a pool.
  worker: () => ['--listen', '127.0.0.1:0'],
}
