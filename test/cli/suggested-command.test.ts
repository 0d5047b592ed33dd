// The connection flags of printed commands. system/cluster/suggested-commands.test.ts runs such commands.
import { readdirSync, readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { DEFAULT_ENDPOINTS } from '../../src/cli/shared/data-options.ts'
import { suggestedCommand, undoCommand, withConnection } from '../../src/cli/shared/suggested-command.ts'
import { COMMANDS } from './command-table.ts'

const ORDERS = { endpoints: ['http://127.0.0.1:1'], store: 'orders', tokenFile: 'LICENSE' }
const AT = '--endpoints http://127.0.0.1:1'
const SAME = `--store orders ${AT} --token-file LICENSE`

test('each command gets exactly the connection flags that it accepts', () => {
  for (const { words, command } of COMMANDS) {
    if (!command.options.some(({ long }) => long === '--store')) continue
    const accepts = (flag: string) => command.options.some(({ long, hidden }) => long === flag && !hidden)
    const text = suggestedCommand(ORDERS, words)
    expect(text.includes('--store'), text).toBe(accepts('--store'))
    // Without --wait, `restore` rejects the endpoints.
    expect(text.includes('--endpoints'), text).toBe(accepts('--endpoints') && words[0] !== 'restore')
  }
})

test.each([
  ['Run: quorate member distrust orders.n2.', `Run: quorate member distrust orders.n2 ${SAME}.`],
  ['with `quorate compact REVISION`', `with \`quorate compact REVISION ${SAME}\``],
  ['quorate member replace orders.n2 --by n4', `quorate member replace n2 --by n4 ${AT}`],
  ['quorate store move orders.1 n1 MACHINE.', `quorate store move orders.1 n1 MACHINE ${AT}.`],
  ['quorate doctor --store users; or', `quorate doctor --store users ${AT}; or`],
  ['quorate backup DIRECTORY --all-stores from cron', `quorate backup DIRECTORY --all-stores ${AT} from cron`],
  ['quorate backup verify SOURCE', 'quorate backup verify SOURCE --store orders'],
  ...['no key "run quorate status now"', "my quorate export 2: ENOENT, open 'my quorate export 2'"].map((text) => [
    text,
    text,
  ]),
  ["the node's quorate status isn't quoted", `the node's quorate status ${SAME} isn't quoted`],
  ['Use quorate auth role ROLE, which', `Use quorate auth role ROLE ${SAME}, which`],
  ['see quorate restore --help', 'see quorate restore --help'],
  ['there is no key "quorate status"', 'there is no key "quorate status"'],
])('completes the message: %s', (message, expected) => {
  expect(withConnection(ORDERS, message)).toBe(expected)
})

test('recognizes every command in the checks of doctor', () => {
  const directory = new URL('../../src/cli/doctor/checks/', import.meta.url)
  const source = readdirSync(directory).map((file) => readFileSync(new URL(file, directory), 'utf8'))
  const code = source
    .join('')
    .replaceAll(/^\s*(?:\/[/*]|\*).*/gm, '')
    .replaceAll(/\$\{[^}]*\}/g, 'NAME')
  const commands = code.match(/(?<!")quorate (?:(?!quorate)[\w -])+/g)!.filter((text) => !text.includes('--help'))
  expect(commands.length).toBeGreaterThan(15)
  for (const text of commands)
    expect(withConnection(ORDERS, text)).toMatch(/--endpoints|^quorate (?:backup|restore) .*--store/)
})

test.each(['-----BEGIN PRIVATE KEY-----\nabc', 'a-token', 'x'.repeat(5_000), '/dev/stdin', '/dev/fd/63'])(
  'hides a credential that is not a regular file (%#)',
  (value) => {
    expect(suggestedCommand({ ca: value, cert: value, key: value, tokenFile: value }, ['status'])).toBe(
      'quorate status --ca FILE --cert FILE --key FILE --token-file FILE',
    )
  },
)

test('only an undo names the default endpoints', () => {
  const options = { endpoints: DEFAULT_ENDPOINTS, store: 'main' }
  expect(suggestedCommand(options, ['status'])).toBe('quorate status --store main')
  expect(undoCommand(options, Buffer.from('a/'), 7)).toBe(
    `quorate revert --prefix a/ --to r7 --store main --endpoints ${DEFAULT_ENDPOINTS.join()}`,
  )
})
