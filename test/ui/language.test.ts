// The web UI's choice of syntax highlighting for a value.
import { expect, it } from 'vitest'
import { languageOf } from '../../src/ui/model/language.ts'

it.each([
  ['{"a":1}', 'k', '', 'JSON'],
  ['{"a":', 'k', '', 'Text'],
  ['{"a":', 'k.yaml', 'application/json', 'JSON'],
  ['x', 'k', 'application/yaml', 'YAML'],
  ['x', 'k', 'text/x-yaml; charset=utf-8', 'YAML'],
  ['{"a":1}', 'app/config.yml', '', 'YAML'],
  ['# limits\n---\nweb:\n  port: 80\n', 'k', '', 'YAML'],
  ['- name: a\r\n- name: b\r\n', 'k', '', 'YAML'],
  ['script: |\n  echo hello\nshell: sh', 'k', '', 'YAML'],
  ['Note: call me', 'k', '', 'Text'],
  ['- milk\n- eggs', 'k', '', 'Text'],
  ['From: a\nTo: b\n\nHello there', 'k', '', 'Text'],
  ['http://a:80\nhttp://b:80', 'k', '', 'Text'],
  ['', 'k', '', 'Text'],
])('%j in key %j with content type %j is %s', (text, key, contentType, language) => {
  expect(languageOf(text, key, contentType)).toBe(language)
})
