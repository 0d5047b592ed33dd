// The htm template tag, typed so that components can return its result.
import { html as template } from 'htm/preact'
import type { ComponentChild } from 'preact'

export const html = template as (strings: TemplateStringsArray, ...values: unknown[]) => ComponentChild
