// Finds code that searches or compares a message. A message is for people, so rewording it must not change behavior.
import { lineAt, type SourceFile, type Violation } from './source.ts'

/** The files that may read a message, and whose text they read. */
export const MESSAGE_READERS: Readonly<Record<string, string>> = {
  // Other programs.
  'src/cli/from-etcd/connection.ts': 'etcd',
  'src/cli/from-etcd/source.ts': 'etcd',
  'src/cli/import-export/import-json.ts': 'the JSON tokenizer',
  'src/lib/errors.ts': 'LevelDB and libuv',
  'src/mapreduce/job-module.ts': "Node.js's module loader",
  'src/server/etcd/call-state.ts': 'etcd, whose messages a node repeats',
  'src/storage/leveldb-lock-error.ts': 'LevelDB',
  'src/storage/state-db/disk/leveldb-engine.ts': 'LevelDB',
  'src/storage/state-db/disk/unmapped-files.ts': 'LevelDB',
  // Released nodes, which send no field. Comments mark the wording where it is written.
  'src/cli/shared/output.ts': 'the errors about a JWT',
  'src/cli/shared/run-command.ts': 'the errors about a token',
  'src/node/driver/snapshots.ts': 'the rejection of a second snapshot',
  'src/storage/state-db/disk/distrust-codec.ts': 'the stored reason of a distrust',
  // Any wording works.
  'src/backup/schedule/scheduler.ts': 'a final period',
  'src/cli/shared/suggested-command.ts': 'commands, to which it adds flags',
  'src/client/connection/call-failures.ts': 'a URL, to avoid repeating it',
  'src/client/connection/tls.ts': 'the previous message, to avoid repeating it',
  'src/restore/verified-copy.ts': 'a temporary path',
  'src/server/callers/caller-record.ts': 'tokens, which it removes',
  'src/server/http/parsing/json.ts': 'control characters',
  'src/server/observability/warning-log.ts': 'the cause, to avoid repeating it',
  'src/server/tls/certificates.ts': 'the previous message, to avoid repeating it',
  'src/storage/state-db/format/errors.ts': 'a constant that the writer also uses',
}

const NAMED = String.raw`(?:\b\w*(?:[mM]essage|[rR]eason|[dD]etail|[hH]int|[rR]emedy)|\bfailure|\b(?:messageOf|String)\([\w .()]*?\b(?:error|cause)\))`
const SEARCH = 'includes|startsWith|endsWith|indexOf|match|matchAll|search|replace|replaceAll|split(?=\\([A-Z])'

const PATTERNS = [
  new RegExp(String.raw`${NAMED}\s*\??\.(?:${SEARCH})\(`, 'g'),
  new RegExp(String.raw`\.(?:test|exec)\([\w.?#]*${NAMED}\)`, 'g'),
  // A reason is often a code, so only the other names count in a comparison. Empty texts and types are no wording.
  /(?<!typeof [\w.?]*)\b(?:message|detail|hint|remedy) [!=]== (?!undefined|null|'')/g,
]

export function checkMessageReaders(files: readonly SourceFile[], readers = MESSAGE_READERS): Violation[] {
  return files
    .filter(({ path }) => path.startsWith('src/'))
    .flatMap(({ path, text, code }) => {
      const matches = PATTERNS.flatMap((pattern) => Array.from(code.matchAll(pattern)))
      const violation = (line: number, detail: string): Violation => ({ path, line, rule: 'message', detail })
      if (!(path in readers)) return matches.map((match) => violation(lineAt(text, match.index), match[0]))
      return matches.length > 0 ? [] : [violation(1, 'it reads no message, so remove it from MESSAGE_READERS')]
    })
}
