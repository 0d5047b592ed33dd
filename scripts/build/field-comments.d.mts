// Types of field-comments.mjs, for scripts/docs.
import type { Plugin } from 'esbuild'

export function fieldComments(hasDescriptions: boolean): Plugin
