// Bans sources of nondeterminism in the pure layers, asynchronous code in the state machines, and markers of unfinished
// work.
import { lineAt, type SourceFile, type Violation } from './source.ts'

interface Ban {
  readonly folders: readonly string[]
  readonly except?: RegExp
  readonly pattern: RegExp
  readonly reason: string
}

/** Matches whole identifiers, except members and property names. */
const names = (...words: string[]): RegExp =>
  new RegExp(`(?<![.\\w$#])(?:${words.join('|')})\\b(?!(?<=[{,;]\\s*\\w+)\\??:)`, 'g')

const PURE = ['src/lib/', 'src/api/', 'src/raft/', 'src/kv/', 'src/node/']
const STATE_MACHINES = ['src/raft/', 'src/kv/']

export const BANS: readonly Ban[] = [
  // `new Date(ms)` only converts.
  {
    folders: PURE,
    pattern: /(?<![.\w$#])(?:performance\b|Date\b(?!\([^)]))/g,
    reason: 'time comes from the clock port or the batch',
  },
  { folders: PURE, pattern: /(?<![\w$])Math\.random\b/g, reason: 'randomness comes from an injected Prng' },
  {
    folders: ['src/'],
    // The pure layers have their own rule, and the two files only spread out reconnections.
    except: new RegExp(`^(?:${PURE.join('|')})|/(?:connection/tls|certificate-login)\\.ts$`),
    pattern: /(?<![\w$])Math\.random\b/g,
    reason: 'applications stub or seed it; use randomBytes',
  },
  { folders: PURE, pattern: names('crypto'), reason: 'randomness comes from an injected Prng' },
  {
    folders: PURE,
    pattern: names('setTimeout', 'setInterval', 'setImmediate', 'clearTimeout', 'clearInterval', 'clearImmediate'),
    reason: 'timers come from the clock port',
  },
  {
    folders: PURE,
    pattern: names('process', 'console', 'globalThis'),
    reason: 'pure layers do not access the environment',
  },
  { folders: PURE, pattern: names('Intl'), reason: 'the locale differs between machines' },
  { folders: PURE, pattern: /\.(?:localeCompare|toLocale\w+)\b/g, reason: 'the locale differs between machines' },
  { folders: STATE_MACHINES, pattern: names('async', 'await', 'Promise'), reason: 'the core is synchronous' },
  { folders: STATE_MACHINES, pattern: names('any', 'enum'), reason: 'use a specific type' },
  {
    folders: ['src/'],
    except: /\/client-certificate\.ts$/,
    pattern: /\bgetPeerCertificate\(true|\bgetPeerX509Certificate\b/g,
    reason: 'it can leak memory or never return; use certificatesSentOn',
  },
  {
    folders: ['src/server/', 'src/client/', 'src/stores/', 'src/testing/'],
    pattern: /\bfstatSync\b/g,
    reason: "it can break the application's next import; use statDescriptor",
  },
  {
    folders: ['test/'],
    except: /\/types\.test\.ts$/,
    pattern: names('expectTypeOf', 'assertType'),
    reason: 'of the tests, only types.test.ts files are type-checked',
  },
]

export function checkBannedWords(files: readonly SourceFile[]): Violation[] {
  return files.flatMap((file) =>
    BANS.filter(
      ({ folders, except }) =>
        folders.some((folder) => file.path.startsWith(folder)) && except?.test(file.path) !== true,
    ).flatMap(({ pattern, reason }) =>
      [...file.code.matchAll(pattern)].map((match) => ({
        path: file.path,
        line: lineAt(file.text, match.index),
        rule: 'banned word',
        detail: `${match[0]} (${reason})`,
      })),
    ),
  )
}

/** Written so that this file does not match itself. */
const UNFINISHED = /\b(?:T[O]DO|F[I]XME)\b/g

/** Applies to comments and Markdown files, too. */
export function checkUnfinishedMarkers(files: readonly Pick<SourceFile, 'path' | 'text'>[]): Violation[] {
  return files.flatMap(({ path, text }) =>
    [...text.matchAll(UNFINISHED)].map((match) => ({
      path,
      line: lineAt(text, match.index),
      rule: 'unfinished',
      detail: match[0],
    })),
  )
}

/** Rejects focused tests, and the ways to skip a test that cannot report a reason. */
export function checkSkippedTests(files: readonly SourceFile[]): Violation[] {
  return files.flatMap(({ path, text, code }) =>
    [...code.matchAll(/\b(?:test|it|describe|suite)\b(?:\.\w+)*\.(only|skipIf|runIf|skip|todo|fails)\b/g)].map(
      (match) => ({ path, line: lineAt(text, match.index), rule: 'skipped test', detail: `.${match[1]}` }),
    ),
  )
}
