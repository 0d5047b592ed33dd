// Which issuers files are accepted, and which account their rules give to a token's claims.
import { resolve } from 'node:path'
import { describe, expect, it } from 'vitest'
import { loadConfig } from '../../../src/server/config/index.ts'
import { parseJwtIssuers } from '../../../src/server/config/jwt-issuers.ts'
import { evaluateClaims } from '../../../src/server/jwt/claims.ts'
import { unrunBlock } from '../../support/docs/page.ts'

const RULE = { match: { sub: 'a' }, account: 'deploy' }
const ISSUER = { issuer: 'https://a.test', audience: 'q', rules: [RULE] }
const parseText = (text) => parseJwtIssuers('/etc/issuers.json', () => Buffer.from(text))
const parse = (...issuers) => parseText(JSON.stringify(issuers.map((fields) => Object.assign({}, ISSUER, fields))))
const resultOf = (rules, claims) => evaluateClaims({ aud: 'q', exp: 100, ...claims }, parse({ rules })[0], 0)

const rulesOf = (accounts) => accounts.map((account) => Object.assign({}, RULE, { account }))

const inOne = (...accounts) => parse({ rules: rulesOf(accounts) })

const inTwo = (a, b) => parse({ rules: rulesOf([a]) }, { issuer: 'https://b.test', rules: rulesOf([b]) })

describe('the file', () => {
  const text = JSON.stringify([ISSUER], null, '\t')

  it.each([
    ['a byte-order mark', `\uFEFF${text}`],
    ['CR LF', text.replaceAll('\n', '\r\n')],
    ['UTF-16', Buffer.from(`\uFEFF${text}`, 'utf16le')],
  ])('may have %s', (_, content) => expect(parseText(content)).toEqual(parse({})))

  it('may be emptied, and has paths relative to itself', () => {
    expect([parse(), parse({ rules: [] })[0].rules]).toEqual([[], []])
    expect(parse({ issuer: 'not a URL', keys: 'keys.json' })[0].keys).toBe(resolve('/etc/keys.json'))
    expect(parse({ keys: 'http://[::1]:80/k', caFile: 'ca', tokenFile: '/t' })[0]).toMatchObject({
      keys: 'http://[::1]:80/k',
      caFile: resolve('/etc/ca'),
      tokenFile: resolve('/t'),
    })
  })

  it.each([
    ['', 'cannot be read as JSON'],
    ['[\n{"issuer": secret}]', /invalid symbol \(line 2\)$/],
    [JSON.stringify(ISSUER), 'must be a list of issuers'],
    ['[null]', 'issuer 1: expected an object'],
    [text.replace('"match"', '"match": {"sub": "b"}, "match"'), 'the field "match" twice'],
  ])('cannot be %j', (content, message) => expect(() => parseText(content)).toThrow(message))

  it.each([
    [{ audience: undefined }, '(/etc/issuers.json): issuer 1: "audience" must be a string'],
    [{ audience: ' ' }, '"audience" must be a string'],
    [{ audience: [] }, '"audience" must not be an empty list'],
    ...[['q', ''], ['q', null], [['q']]].map((audience) => [{ audience }, '"audience" must be a string']),
    [{ audiences: 'q' }, 'unknown field "audiences"'],
    [{ issuer: 'http://a.test' }, 'without "keys", "issuer" must be an HTTPS URL'],
    [{ keys: 'http://127.0.0.1.a.test/' }, ': "keys" must be an HTTPS URL'],
    [{ keys: 'ftp://localhost/' }, 'must be an HTTPS URL'],
    [{ keys: 'https://user@a.test/' }, 'without a password'],
    [{ tokenFile: 't' }, '"tokenFile" needs a URL'],
    [{ keys: 'k', caFile: 'ca' }, '"caFile" has no effect'],
    [{ rules: RULE }, '"rules" must be a list'],
  ])('cannot have an issuer with %j', (fields, message) => expect(() => parse(fields)).toThrow(message))

  it.each([
    [{ account: 'admin' }, 'issuer 1: rule 2: it would admit every token'],
    [{ match: { iss: 'https://a.test', aud: 'q', email_verified: true }, account: 'admin' }, 'admit every token'],
    [{ account: 'x.{aud}' }, 'admit every token'],
    [{ matches: { sub: 'a' }, account: 'x.{sub}' }, 'unknown field "matches"'],
    [{ match: 'sub', account: 'x' }, '"match" must be an object'],
    ...['', null, ['a'], { a: 'b' }, 2 ** 53, 0.5].map((sub) => [{ match: { sub }, account: 'x' }, 'the value of sub']),
    [{ match: { ref: 'refs/heads/*' }, account: 'x' }, 'compared exactly'],
    [{ match: { sub: 'a' } }, '"account" must be the name'],
    ...['{sub}', 'a{sub}', '{sub}.x'].map((account) => [{ account }, 'must start with a fixed prefix']),
    ...['', '.{sub}', 'x.{sub', 'x.{}', 'x.{a}/{b}', 'x'.repeat(65)].map((account) => [{ ...RULE, account }, '64']),
    [{ account: 'x.{a}{b}' }, 'need a separator'],
    [{ account: 'x.{user_email}' }, 'nothing shows that the address in user_email is verified'],
    [{ match: { email_verified: false }, account: 'x.{email}' }, 'counts only if it is verified'],
    ...[[], 'main', ['orders.1'], [1]].map((stores) => [{ ...RULE, stores }, '"stores" must be a list']),
  ])('cannot have the rule %j', (rule, message) => expect(() => parse({ rules: [RULE, rule] })).toThrow(message))

  it.each([
    ['https://token.actions.githubusercontent.com', 'repository_id'],
    ['https://gitlab.com', 'project_id'],
  ])('must name the repository for %s', (issuer, id) => {
    for (const rule of [{ match: { ref: 'main' }, account: 'deploy' }, { account: 'ci.{environment}' }]) {
      expect(() => parse({ issuer, rules: [rule] })).toThrow(`anyone's repository; add a condition on ${id} or `)
      expect(parse({ issuer, rules: [{ ...rule, match: { ...rule.match, [id]: 1 } }] })).toHaveLength(1)
    }
  })

  it('gives each template a prefix of its own', () => {
    for (const other of ['x.{b}', 'x.{a}.{b}', 'x.y.{a}', 'x.boss'])
      for (const combine of [inOne, inTwo]) {
        expect(() => combine('x.{a}', other)).toThrow('give it a prefix of its own')
        expect(() => combine(other, 'x.{a}')).toThrow('give it a prefix of its own')
      }
    expect(() => inTwo('x.{a}', 'x.{a}')).toThrow('rule 1 of issuer 1 could also name an account of rule 1 of issuer 2')
    expect([inOne('x.{a}', 'x.{a}', 'x', 'xy.{a}'), inTwo('deploy', 'deploy')].flat()).toHaveLength(3)
    expect(() => parse({}, {})).toThrow('https://a.test is listed twice')
  })

  it('must be valid for a node to start', () => {
    const flags = { name: 'n1', 'data-dir': 'd', 'initial-cluster': 'n1=127.0.0.1:7701', 'jwt-issuers-file': 'no.json' }
    expect(() => loadConfig({ flags, env: {} })).toThrow(/--jwt-issuers-file \(no.json\): cannot be read.*ENOENT/)
  })
})

describe('the rules', () => {
  const RULES = [
    { match: { repository_id: 74, ref_protected: true }, account: 'deploy' },
    { match: { groups: 'ops', 'https://a.test/tier': '1' }, account: 'ops' },
    { match: { email: 'boss@a.test' }, account: 'boss' },
    { account: 'k8s.{kubernetes.io/namespace}.{kubernetes.io/serviceaccount/name}' },
    { account: 'sso.{email}' },
    { account: 'x.{constructor/name}' },
  ]

  it.each([
    [{ repository_id: '74', ref_protected: 'true', email: 'a@a.test', email_verified: true }, 'deploy'],
    [{ groups: ['dev', 'ops'], 'https://a.test/tier': 1 }, 'ops'],
    [{ 'kubernetes.io': { namespace: 'shop', serviceaccount: { name: 'web.v2' } } }, 'k8s.shop.web.v2'],
    [{ email: 'boss@a.test', email_verified: true }, 'boss'],
    [{ email: 'undefined@a.test', email_verified: true }, 'sso.undefined@a.test'],
    [{ email: 'Boss@a.test', email_verified: 'true' }, 'sso.Boss@a.test'],
  ])('map %j to %s', (claims, account) => expect(resultOf(RULES, claims)).toEqual({ account, expiresAtMs: 130_000 }))

  it.each([
    [{ sub: 's', repository_id: '74', email_verified: true }, /^no rule for this store matches the subject "s"$/],
    [{ repository_id: '074', ref_protected: true }, /the subject none,/],
    [{ groups: 'dev ops', 'https://a.test/tier': 1 }, /^no rule/],
    [{ 'kubernetes.io': { namespace: 'shop' } }, /^no rule/],
    [{ email: 'boss@a.test' }, /whose claim email_verified is missing$/],
    [{ email: 'boss@a.test', email_verified: 'false' }, /is not verified$/],
    ...['', 7, ['a@a.test']].map((email) => [{ email, email_verified: true }, /subject none$/]),
    ...['a+b@a.test', 'a'.repeat(61)].map((email) => [{ email, email_verified: true }, /is too long, or has a char/]),
  ])('reject %j', (claims, problem) => expect(resultOf(RULES, claims).problem).toMatch(problem))

  it.each(['x.{a}.{b}', 'x-{a}-.{b}.', 'x.{a}a{b}.{c}'])('never give two identities one account with %s', (account) => {
    const letters = ['', 'a', '.', '-']
    const values = [...new Set(letters.flatMap((a) => letters.flatMap((b) => letters.map((c) => a + b + c))))]
    const [issuer] = parse({ rules: [{ account }] })
    const thirds = account.includes('{c}') ? ['a', '.', 'a.', '.a'] : [undefined]
    const all = values.flatMap((a) => values.flatMap((b) => thirds.map((c) => ({ aud: 'q', exp: 1, a, b, c }))))
    const accounts = all.flatMap((claims) => evaluateClaims(claims, issuer, 0).account ?? [])
    expect(accounts.length).toBeGreaterThan(100)
    expect(new Set(accounts).size).toBe(accounts.length)
  })

  it('mention email_verified only if one of them needs it, and whether or not their other conditions are met', () => {
    const rules = [{ match: { groups: 'secret' }, account: 'sso.{email}' }]
    for (const more of [{ email: 'a@a.test', groups: 'secret' }, { email: 'a@a.test' }, {}])
      expect(resultOf(rules, { sub: 's', ...more }).problem).toMatch(
        /the subject "s", whose claim email_verified is missing$/,
      )
    expect(resultOf([RULE], { sub: 's', email: 'a@a.test' }).problem).toMatch(/the subject "s"$/)
  })

  it('of the manual admit people from Entra ID and Okta', () => {
    const [entra, okta] = parseText(unrunBlock('operations/jwt-login', 'okta'))
    const claims = { aud: 'CLIENT_ID', exp: 1, sub: '00u1', oid: '00000000-0000-0000-66f3-3332eca7ea81' }
    const accounts = [entra, okta].map((issuer) => evaluateClaims(claims, issuer, 0).account)
    expect(accounts).toEqual([`entra.${claims.oid}`, 'okta.00u1'])
  })

  it('tolerate 30 s for the start of a token', () => {
    expect(resultOf([RULE], { sub: 'a', nbf: 30 }).account).toBe('deploy')
    for (const nbf of [31, '0']) expect(resultOf([RULE], { sub: 'a', nbf }).problem).toContain('not valid yet')
  })
})
