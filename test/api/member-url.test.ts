// The client URL that is reported for a member depends on how the request reached the node.
import { expect, test } from 'vitest'
import { memberUrl } from '../../src/api/member-url.ts'

const CONTAINER = { url: 'http://127.0.0.1:7710', peer: 'n2:7701' }
const FROM_NETWORK = { authority: 'n1:7700', localUrl: 'http://172.18.0.2:7700' }

test('a client in the container network gets the peer host instead of a loopback URL', () => {
  expect(memberUrl(CONTAINER, FROM_NETWORK)).toBe('http://n2:7700')
  const encrypted = { authority: '[fd00::2]:7700', localUrl: 'https://[fd00::2]:7700' }
  expect(memberUrl({ url: 'https://localhost:7710', peer: '[fd00::3]:7701' }, encrypted)).toBe('https://[fd00::3]:7700')
})

test.each([
  ['the client uses a port published on the host', CONTAINER, { ...FROM_NETWORK, authority: '127.0.0.1:7700' }],
  ['the client uses localhost', CONTAINER, { ...FROM_NETWORK, authority: 'localhost:7700' }],
  ['the client uses a name under localhost', CONTAINER, { ...FROM_NETWORK, authority: 'app.localhost:7700' }],
  ['a local proxy forwards the request', CONTAINER, { authority: 'example.com', localUrl: 'http://127.0.0.1:7700' }],
  ['the request names no host', CONTAINER, { ...FROM_NETWORK, authority: undefined }],
  ['the host header is malformed', CONTAINER, { ...FROM_NETWORK, authority: '#initially=[n1:7700]' }],
  ['the peer address is a loopback address', { ...CONTAINER, peer: '127.0.0.1:7711' }, FROM_NETWORK],
  ['the advertised URL is not a loopback URL', { ...CONTAINER, url: 'https://example.com/n2' }, FROM_NETWORK],
  ['the member advertises no URL', { ...CONTAINER, url: null }, FROM_NETWORK],
])('the advertised URL is unchanged if %s', (_, member, request) => {
  expect(memberUrl(member, request)).toBe(member.url)
})
