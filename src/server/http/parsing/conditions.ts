// Parses preconditions: the If-Match and If-None-Match headers (RFC 9110) and the `cas` parameter. An entity tag is a
// quoted revision, possibly modified by a compressing proxy. Other well-formed tags never match, and malformed tags are
// rejected. Lists may contain empty elements, which proxies create when they join or drop header lines.
import { NO_CONDITION, type Condition } from '../../../api/commands.ts'
import { revisionOfTag } from '../../../api/entity-tags.ts'
import { QuorateError } from '../../../api/errors.ts'

interface ConditionHeaders {
  readonly 'if-match'?: string | undefined
  readonly 'if-none-match'?: string | undefined
}

/** Requires one of several revisions to be current. Commands cannot express this condition; see any-revision.ts. */
export interface AnyRevision {
  readonly kind: 'any-revision'
  readonly revisions: readonly number[]
}

const ABSENT: Condition = { kind: 'revision', revision: 0 }

/** Each tag must be followed by a comma or the end of the header. */
const TAG_LIST = /^[ \t,]*(?:(?:W\/)?"[\x21\x23-\x7e\x80-\xff]*"[ \t]*(?:,[ \t,]*|$))*$/
const ANY = /^[ \t]*\*[ \t]*$/

const invalid = (detail: string): QuorateError => new QuorateError('BAD_REQUEST', detail)

export const entityTag = (revision: number): string => `"${revision}"`

/** Parses the precondition of a write. Rejects a request that has more than one. */
export function writeCondition(headers: ConditionHeaders, cas: number | undefined): Condition | AnyRevision {
  const match = headers['if-match']
  const noneMatch = headers['if-none-match']
  if (match === undefined && noneMatch === undefined && cas === undefined) return NO_CONDITION
  if (Number(match !== undefined) + Number(noneMatch !== undefined) + Number(cas !== undefined) > 1)
    throw invalid('A write can have only one condition: If-Match, If-None-Match or the parameter cas.')
  if (cas !== undefined) return cas === 0 ? ABSENT : { kind: 'revision', revision: cas }
  if (noneMatch !== undefined) {
    if (!ANY.test(noneMatch))
      throw invalid('On a write, If-None-Match must be *, which means that the key must not exist.')
    return ABSENT
  }
  return matchCondition(match ?? '')
}

function matchCondition(match: string): Condition | AnyRevision {
  if (ANY.test(match)) return { kind: 'exists' }
  const only = revisionOfTag(match)
  if (only !== undefined) return { kind: 'revision', revision: only }
  const tags = tagsOf('If-Match', match)
  if (tags.length === 0) throw invalid('If-Match is empty: specify * or the entity tag that the key must have.')
  const revisions = new Set(tags.flatMap((tag) => revisionOfTag(tag) ?? []))
  const [revision] = revisions
  if (revision === undefined) return { kind: 'never' }
  return revisions.size === 1 ? { kind: 'revision', revision } : { kind: 'any-revision', revisions: [...revisions] }
}

export type ReadVerdict = 'send' | 'not-modified' | 'precondition-failed'

/** Evaluates the preconditions of a GET or HEAD request for an existing key: first If-Match, then If-None-Match. */
export function readVerdict(headers: ConditionHeaders, modRevision: number): ReadVerdict {
  const match = headers['if-match']
  const noneMatch = headers['if-none-match']
  const isIn = (tags: readonly string[]): boolean => tags.some((tag) => revisionOfTag(tag) === modRevision)
  if (match !== undefined && !ANY.test(match) && !isIn(tagsOf('If-Match', match))) return 'precondition-failed'
  if (noneMatch === undefined) return 'send'
  return ANY.test(noneMatch) || isIn(tagsOf('If-None-Match', noneMatch)) ? 'not-modified' : 'send'
}

/** Whether If-None-Match is present, and does not match an existing key with this revision. */
export const hasOnlyOtherTags = ({ 'if-none-match': tags }: ConditionHeaders, modRevision: number): boolean =>
  tags !== undefined && readVerdict({ 'if-none-match': tags }, modRevision) === 'send'

/** Rejects malformed preconditions, whether or not the key exists. */
export function checkReadConditions(headers: ConditionHeaders): void {
  const match = headers['if-match']
  const noneMatch = headers['if-none-match']
  if (match !== undefined && !ANY.test(match)) tagsOf('If-Match', match)
  if (noneMatch !== undefined && !ANY.test(noneMatch)) tagsOf('If-None-Match', noneMatch)
}

function tagsOf(header: string, text: string): readonly string[] {
  if (!TAG_LIST.test(text))
    throw invalid(`${header} must be * or entity tags in double quotes, such as "17", separated by commas.`)
  return text.match(/(?:W\/)?"[^"]*"/g) ?? []
}
