// `quorate doctor`: queries every node and reports each problem with its impact and its remedy.
import { setTimeout as pause } from 'node:timers/promises'
import type { Client } from '../../client/index.ts'
import { ClientError } from '../../client/index.ts'
import { askReadiness } from '../cluster/status-check.ts'
import { write } from '../shared/data-io.ts'
import type { DataIo } from '../shared/data-io.ts'
import type { CommonOptions } from '../shared/data-options.ts'
import { EXIT, printable, writeJson } from '../shared/output.ts'
import { runCommand } from '../shared/run-command.ts'
import { diagnose, isAnyThere } from './findings.ts'
import { isSamePlace } from './check.ts'
import type { Finding, NodeFacts, Unseen } from './check.ts'
import { Samples } from './samples.ts'

export const doctor = (io: DataIo, options: CommonOptions): Promise<void> =>
  runCommand(io, options, async ({ client, signal }) => {
    const [, facts] = await gatherTwice(client, options.endpoints, signal, BETWEEN_MS)
    const findings = diagnose(facts, Date.now())
    if (options.json === true) await writeJson(io, findings)
    else await write(io.stdout, describe(findings, facts))
    if (!isAnyThere(facts)) return EXIT.unavailable
    return findings.some(({ level }) => level === 'problem') ? EXIT.notApplied : EXIT.ok
  })

/** Long enough for a node to record about 40 event loop delay samples. */
const BETWEEN_MS = 2_000

/** Whether any node returned its status. */
export const isAnswered = (facts: readonly NodeFacts[]): boolean => facts.some(({ status }) => status !== undefined)

/**
 * Queries the nodes twice. Means in the second round cover only the interval, because lifetime means may reflect
 * problems that ended long ago.
 */
export async function gatherTwice(
  client: Client,
  endpoints: readonly string[],
  signal: AbortSignal,
  betweenMs: number,
): Promise<readonly [readonly NodeFacts[], readonly NodeFacts[]]> {
  const before = await gather(client, endpoints, signal)
  if (!isAnswered(before)) return [before, before]
  // After an abort, the next request rejects.
  await pause(betweenMs, undefined, { signal }).catch(() => {})
  const samples = new Map(before.map((node) => [node.endpoint, node.samples]))
  const facts = await gather(client, endpoints, signal)
  return [before, facts.map((node) => measuredSince(samples.get(node.endpoint), node))]
}

const measuredSince = (before: Samples | undefined, node: NodeFacts): NodeFacts =>
  node.metrics === undefined ? node : { ...node, samples: new Samples(node.metrics, before) }

/** Queries the given endpoints, and then any other members that they report. */
export async function gather(
  client: Client,
  endpoints: readonly string[],
  signal: AbortSignal,
): Promise<readonly NodeFacts[]> {
  const first = await Promise.all(endpoints.map((endpoint) => ask(client, endpoint, signal)))
  const names = new Set(first.flatMap(({ status }) => status?.name ?? []))
  const others = first
    .flatMap(({ cluster }) => cluster?.members ?? [])
    .filter(
      ({ name, url }) =>
        url !== null && url !== '' && !names.has(name) && !endpoints.some((endpoint) => isSamePlace(url, endpoint)),
    )
  const urls = [...new Set(others.map(({ url }) => url!))]
  const found = await Promise.all(urls.map((url) => ask(client, url, signal)))
  return [...first, ...found.map((node) => Object.assign(node, { isAdvertised: true as const }))]
}

async function ask(client: Client, endpoint: string, signal: AbortSignal): Promise<NodeFacts> {
  try {
    const status = await client.status(endpoint, { signal })
    const unseen: Unseen[] = []
    const shown = <T>(what: Unseen['what'], answer: Promise<T>): Promise<T | undefined> =>
      answer.catch((error: unknown) => {
        const { code, message } = failureOf(error)
        unseen.push({ what, code, reason: message })
        return undefined
      })
    const [cluster, metrics, readiness] = await Promise.all([
      shown('members', client.cluster({ signal })),
      shown('metrics', client.metrics(endpoint, { signal })),
      askReadiness(endpoint, READINESS_MS),
    ])
    return {
      endpoint,
      status,
      unready: failedChecks(readiness.report),
      aheadMs: readiness.aheadMs,
      unseen,
      ...(cluster === undefined ? {} : { cluster }),
      ...(metrics === undefined ? {} : { metrics, samples: new Samples(metrics) }),
    }
  } catch (error) {
    const { code, message, status } = failureOf(error)
    return { endpoint, failure: message, ...(status === undefined ? {} : { refusal: code }) }
  }
}

/** Returns the error of a failed request. Aborts and unexpected errors are rethrown and end the command. */
function failureOf(error: unknown): ClientError {
  if (!(error instanceof ClientError) || error.code === 'ABORTED') throw error
  return error
}

const READINESS_MS = 2_000

function failedChecks(report: unknown): Record<string, string> {
  const { checks = {} } = (report ?? {}) as { readonly checks?: Readonly<Record<string, string>> }
  return Object.fromEntries(Object.entries(checks).filter(([, line]) => line !== 'ok'))
}

function describe(findings: readonly Finding[], facts: readonly NodeFacts[]): string {
  const nodes = facts.filter(({ status }) => status !== undefined).length
  if (findings.length === 0) return `${nodes} nodes looked at: nothing to do\n`
  return findings
    .map(({ level, what, why, remedy }) => `${level}: ${what}\n  why:  ${why}\n  do:   ${remedy}\n`)
    .map(printableLines)
    .join('\n')
}

const printableLines = (text: string): string => text.split('\n').map(printable).join('\n')
