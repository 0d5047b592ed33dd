// How `quorate import` recognizes and reads hand-written files, in chunks of any size.
import { describe, expect, test } from 'vitest'
import { InputReader } from '../../src/cli/import-export/import-input.ts'

const line = (key, value, more = {}) => JSON.stringify({ key, value, ...more })
const EXPORTED = line('a', '1', { modRevision: 2 })

describe.each([1, 65_536])('in chunks of %i bytes', (size) => {
  function read(text) {
    const bytes = Buffer.from(text)
    const reader = new InputReader()
    const entries = []
    for (let at = 0; at < bytes.length; at += size) entries.push(...reader.push(bytes.subarray(at, at + size)))
    const { entries: last, incompleteness: lack } = reader.end()
    const pairs = [...entries, ...last].map(({ key, value }) => `${String(key)}=${Buffer.from(value).toString()}`)
    return { pairs, incompleteness: lack }
  }

  test.each([
    [line('a', 'dark'), ['a=dark']],
    ...['\n', '\r\n', '\r'].map((end) => [line('a', 'ä') + end + line('b', '2') + end, ['a=ä', 'b=2']]),
    [`[${line('a', 'dark')}]`, ['a=dark']],
    [`[${line('a', 'ZGFyaw==', { flags: 0 })}]`, ['a=dark']],
    ['{"a/b": "x\\"}", "id": 12345678901234567890, "on": true}', ['a/b=x"}', 'id=12345678901234567890', 'on=true']],
    ['{\n "version": 1.10,\n "count": 2\n}\n', ['version=1.10', 'count=2']],
    ['{"count": 0, "end": true}', ['count=0', 'end=true']],
    ['{"end": true, "count": 2, "start": "9:00"}', ['end=true', 'count=2', 'start=9:00']],
    ['{"end": true, "count": 0, "revision": 7, "a": 1}', ['end=true', 'count=0', 'revision=7', 'a=1']],
    ['{"end":true,"count":0,"revision":7}\n', []],
    [`{"end":true,"count":0,"revision":7}\n${line('a', '1')}`, ['a=1']],
    ['{"header": "text"}', ['header=text']],
    ['{"note": "n", "value": "1", "key": "a"}', ['a=1']],
    ['{"header":{"revision":1}}', []],
    [line('a', ':{"key":1,"key":2}'), ['a=:{"key":1,"key":2}']],
    [line('a', null, { value64: 'MQ' }), ['a=1']],
    [`${line('a', '1')}\n${line('a', '2')}`, ['a=1', 'a=2']],
    [`[${line('key', 'key')},${line('b', 'value')}]`, ['key=key', 'b=value']],
  ])('reads %j', (text, pairs) => expect(read(text)).toEqual({ pairs, incompleteness: undefined }))

  test.each([
    ['', 'is empty'],
    [' \n', 'is empty'],
    ['{}', 'is empty'],
    [`${EXPORTED}\n{"end":true}`, 'has a trailer without a valid "count" in line 2'],
    [`${EXPORTED}\n`, 'does not end with'],
    [`${EXPORTED}\n{"key":"b","val`, 'ends in the middle of line 2'],
  ])('reports %j as incomplete', (text, lack) => expect(read(text).incompleteness).toContain(lack))

  test.each([
    [`${line('a', '1')}\n{"key":"b","value":"2"`, 'line 2'],
    [`${EXPORTED}\n{"key":"b","value":2}`, 'line 2'],
    [`${EXPORTED}\n{key:"b"}`, 'line 2'],
    ['{"key":"a","vlaue":"1"}', 'unknown member "vlaue"'],
    [`[${line('a', 'eA==', { flags: 0 })},${line('b', 'dark')}]`, 'entry 2'],
    [Buffer.from(`[${line('a', 'ä')}]`, 'latin1'), 'invalid UTF-8'],
    [Buffer.from('{"a":"ä"}', 'latin1'), 'invalid UTF-8'],
    ['{"a":"\\ud800"}', 'lone surrogate'],
    [`[${line('a', '\ud800')}]`, 'lone surrogate'],
    ['{"a":{"b":1}}', 'must be a string'],
    ['{"kvs":[],"count":"many"}', 'the "count" must be a number'],
    ['{"a":null}', 'must be a string'],
    ['{"a":"1"}\n{"b":"2"}', 'line 2'],
    ['{"a":"1",', 'not closed'],
    ['{"key":"a","value":"1","key":"b","value":"2"}', 'line 1: the member "key" occurs more than once'],
    [`${EXPORTED}\n{"key":"a","value":"1","v\\u0061lue" :"2"}`, 'line 2: the member "value" occurs more than once'],
    ['[\n{"key":"a","value":"1","key":"b"}]', 'line 2: the member "key" occurs more than once'],
    ['{"kvs":[{"key":"YQ==","key":"Yg=="}]}', 'line 1: the member "key" occurs more than once'],
    ['{"a":"1",\n"a":"2"}', 'line 2: the member "a" occurs more than once'],
    [line('a', '1', { value64: 'Mg' }), 'line 1: specify either "value" or "value64", not both'],
    [`[${line('a', '1', { key64: 'Yg' })}]`, 'entry 1: specify either "key" or "key64", not both'],
    ['{"key":"a","value":1.10}', 'line 1: the "value" must be a string'],
    [line('a', null), 'line 1: the "value" must be a string'],
    [line(7, '1'), 'line 1: the "key" must be a string'],
  ])('rejects %j', (text, message) => expect(() => read(text)).toThrow(message))
})
