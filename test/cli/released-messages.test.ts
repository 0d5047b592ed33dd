// The errors that the CLI recognizes by their wording, because released nodes send no field for them. Released CLIs
// match the same wording, so the nodes of this release must keep it.
import { expect, it } from 'vitest'
import { hintOf } from '../../src/cli/shared/output.ts'
import { withTokenAdvice } from '../../src/cli/shared/run-command.ts'
import { invalidToken, rejectedJwt } from '../../src/node/errors.ts'
import { undecided } from '../../src/server/jwt/verifier.ts'

it('names the file of a token that a node reports as invalid', () => {
  const released =
    'The token is not valid: it may have expired or been revoked, or belong to another store or cluster. An administrator can create a new one with quorate auth token ACCOUNT.'
  expect(invalidToken().message).toBe(released)
  expect(withTokenAdvice(released, { tokenFile: 'web.token' })).toMatch(/^the token in web\.token is not valid/)
})

it.each([rejectedJwt('it is malformed'), undecided('its keys are missing')])(
  'adds no hint to the error $code about a JWT',
  ({ code, message }) => {
    const hintFor = (text) => hintOf({ code, message: text, details: {} }, { [code]: 'a hint' })
    expect([hintFor(message), hintFor('Another error.')]).toEqual([undefined, 'a hint'])
  },
)
