// Bugs of the client's helpers and the CLI: a write that has lost its condition, or a loop that misses a page.
import type { Bug } from '../bug.ts'

const CLIENT_RACES = 'test/client/races.test.ts'
const CLI_RACES = 'test/cli/races.test.ts'
const PAGES = 'test/client/many-pages.test.ts'
const MAPREDUCE = 'test/mapreduce/races.test.ts'
const FROM_ETCD = 'test/cli/from-etcd.test.ts'

type Row = readonly [id: string, what: string, find: string, replace: string, narrowedTo: string]

const bugsIn = (file: string, suite: string, ...rows: readonly Row[]): Bug[] =>
  rows.map(([id, what, find, replace, narrowedTo]) => ({
    id,
    what,
    patches: [{ file: `src/${file}.ts`, find, replace }],
    suites: [suite],
    narrowedTo,
  }))

export const CONDITION_BUGS: readonly Bug[] = [
  bugsIn('client/transactions/transaction', CLIENT_RACES, [
    'C1',
    'a transaction ignores the creation of a key that it has read',
    'compares.push({',
    'if (revision > 0) compares.push({',
    'a transaction',
  ]),
  bugsIn(
    'client/sessions/large-results',
    CLIENT_RACES,
    ['C2', 'a put returns a large value that it has not replaced', 'condition: unchanged, ', '', 'a large put'],
    [
      'C3',
      'a put with a large result loses its condition',
      'condition.revision !== previous.modRevision',
      'false',
      'a large conditional',
    ],
  ),
  bugsIn(
    'client/sessions/guarded-txn',
    CLIENT_RACES,
    ['C4a', 'a split transaction loses its comparisons', '[...guards, ...txn.compares]', 'guards', 'that succeeds'],
    ['C4b', 'a split transaction does not guard its second branch', 'compares: guards,', 'compares: [],', 'that fails'],
    ['C4c', 'a split transaction misses a deletion in a range', '...sameEntries, ', '', 'with a range'],
    ['C4d', 'a split transaction misses a new key in a range', 'revision + 1 }', 'revision + 2 }', 'with a range'],
  ),
  bugsIn(
    'client/coordination/job-markers',
    CLIENT_RACES,
    ['C5a', 'runOnce removes a marker that was just renewed', '.isUnchanged(entry)', '.exists', 'does not remove'],
    [
      'C5b',
      'runOnce renews a marker that was just replaced',
      'ifRevision: entry.revision',
      'ifExists: true',
      'does not renew',
    ],
    ['C5c', 'runOnce records a run without its lock', '...JSON_TYPE, fence }', '...JSON_TYPE }', 'never completes'],
  ),
  bugsIn('client/coordination/registration', CLIENT_RACES, [
    'C6',
    'a registration restores its key over that of another writer',
    'const condition = this.#revision === undefined',
    'const condition = revision === 0',
    'a registration',
  ]),
  bugsIn(
    'client/coordination/silent-waiters',
    CLIENT_RACES,
    [
      'C7a',
      'a waiter claims a turn that was passed over',
      'ifRevision: revision }',
      '...(value !== CLAIMED && { ifRevision: revision }) }',
      'does not claim',
    ],
    [
      'C7b',
      'a waiter passes over a holder',
      'ifRevision: revision }',
      '...(value === CLAIMED && { ifRevision: revision }) }',
      'does not pass',
    ],
  ),
  bugsIn('client/coordination/wait-queue', CLIENT_RACES, [
    'C7c',
    'a retried join revives a waiter that was passed over',
    ', ifAbsent: true',
    '',
    'retries its join',
  ]),
  bugsIn(
    'cli/import-export/import-prune',
    CLI_RACES,
    [
      'C8a',
      'a prune overwrites a key that was just created',
      '=> stored?.lease === undefined',
      '=> stored !== undefined && stored.lease === undefined',
      'an atomic prune',
    ],
    [
      'C8b',
      'a large prune deletes a key that was just written',
      'changes.filter(isConditional)',
      'changes.filter((one) => this.result.isAtomic && isConditional(one))',
      'a prune with',
    ],
    [
      'C8c',
      'a prune compares at a later revision than its undo names',
      'result.revision = await',
      'result.revision = -1 + await',
      'a prune with',
    ],
  ),
  bugsIn('cli/import-export/import-writer', CLI_RACES, [
    'C9',
    'import --if-absent overwrites a key that was just created',
    'ifAbsent: true, ',
    '',
    'if-absent',
  ]),
  bugsIn('cli/history/revert', CLI_RACES, [
    'C10',
    'a revert overwrites a change after its preview',
    'ifRevision: preview.revision, ',
    '',
    'a revert',
  ]),
  bugsIn(
    'cli/from-etcd/destination',
    FROM_ETCD,
    [
      'C11',
      'an import from etcd overwrites a key that was just written',
      '.if(...compares)',
      '.if(...compares.slice(changes.length))',
      'that races',
    ],
    [
      'C12',
      'an import from etcd takes the keys beyond a page for absent',
      'last === undefined || name <= last',
      'true',
      'a page apart',
    ],
  ),
  bugsIn('cli/from-etcd/source', FROM_ETCD, [
    'C13',
    'an import reads only the first page from etcd',
    '!page.more ||',
    'true ||',
    'copies all keys',
  ]),
  bugsIn('client/watches/copy-position', PAGES, [
    'C14',
    'refresh ignores that the history has more pages',
    ' && !more',
    '',
    'refresh',
  ]),
  bugsIn(
    'client/history/history',
    PAGES,
    [
      'C15a',
      'history stops at an empty page',
      '&& count < limit',
      '&& count < limit && count > 0',
      'history continues',
    ],
    ['C15b', 'diff stops after two pages', 'while (page.cursor', 'if (page.cursor', 'diff returns'],
    [
      'C15c',
      'revert stops after two pages',
      '} while (cursor !== undefined)',
      '} while (cursor !== undefined && pages.length < 2)',
      'revert returns',
    ],
  ),
  bugsIn('client/coordination/lease-info', PAGES, [
    'C16',
    'leases returns one page',
    'while (cursor !== undefined)',
    'while (false)',
    'leases',
  ]),
  bugsIn('client/watches/change-feed', PAGES, [
    'C17',
    'a mirror loads one page',
    'while (position.cursor !== undefined)',
    'while (false)',
    'mirrors',
  ]),
  bugsIn('mapreduce/master', MAPREDUCE, [
    'C18',
    'a master forgets an output that was just made again',
    ".revision('=', done.revision)",
    '.exists',
    'forgets',
  ]),
  bugsIn('mapreduce/reports', MAPREDUCE, [
    'C19',
    'a worker reports for an earlier assignment',
    ".revision('=', attempt.given.revision)",
    '.exists',
    'report',
  ]),
  bugsIn('mapreduce/submit', MAPREDUCE, [
    'C20',
    'a job starts after its preparation has expired',
    'ifExists: true',
    '',
    'preparation',
  ]),
].flat()
