// The value editor: CodeMirror with syntax highlighting and an optional inline diff. It is loaded when the first value
// is displayed.
import { defaultKeymap, history, historyKeymap } from '@codemirror/commands'
import { json } from '@codemirror/lang-json'
import { yaml } from '@codemirror/lang-yaml'
import { bracketMatching, HighlightStyle, syntaxHighlighting } from '@codemirror/language'
import { unifiedMergeView } from '@codemirror/merge'
import { highlightSelectionMatches, search, searchKeymap } from '@codemirror/search'
import { EditorState, Text, type Extension } from '@codemirror/state'
import { EditorView, highlightSpecialChars, keymap, lineNumbers } from '@codemirror/view'
import { tags } from '@lezer/highlight'
import { StyleModule } from 'style-mod'
import { lineSeparatorOf } from '../model/bytes.ts'
import type { ValueLanguage } from '../model/language.ts'

export interface EditorOptions {
  readonly text: string
  readonly label: string
  readonly language?: ValueLanguage
  readonly isReadOnly?: boolean
  readonly hasLineNumbers?: boolean
  /** The text to diff against. */
  readonly original?: string | undefined
  /** Shows a button that reverts each changed chunk. */
  readonly canRevert?: boolean
  readonly onChange?: () => void
}

/**
 * The content security policy forbids the style elements that CodeMirror creates for a document. For a shadow root it
 * creates a constructed style sheet instead, which the document can adopt.
 */
const shadowTree = document.createElement('div').attachShadow({ mode: 'open' })
const mount = StyleModule.mount.bind(StyleModule)
StyleModule.mount = (_, modules) => {
  mount(shadowTree, modules)
  document.adoptedStyleSheets = shadowTree.adoptedStyleSheets
}

/** The colors are CSS custom properties, so they follow the theme. */
const highlightStyle = HighlightStyle.define([
  { tag: tags.propertyName, color: 'var(--code-name)' },
  { tag: [tags.string, tags.content], color: 'var(--code-string)' },
  { tag: tags.number, color: 'var(--code-number)' },
  { tag: [tags.bool, tags.null, tags.labelName, tags.typeName], color: 'var(--code-word)' },
  { tag: [tags.comment, tags.meta], color: 'var(--muted)', fontStyle: 'italic' },
])

/** The syntax colors have too little contrast on the backgrounds of these. */
const MARKED = ['.cm-searchMatch', '.cm-selectionMatch', '.cm-changedText', '.cm-deletedText']

const editorTheme = EditorView.theme({
  '&': { height: '100%', backgroundColor: 'transparent', color: 'var(--text)', fontSize: 'var(--code-size)' },
  '&.cm-focused': { outline: 'none' },
  '.cm-scroller': { fontFamily: 'var(--mono)', lineHeight: '1.55' },
  '.cm-content': { caretColor: 'var(--text)', padding: '10px 0' },
  '.cm-line': { padding: '0 14px 0 6px' },
  '.cm-gutters': { backgroundColor: 'transparent', color: 'var(--muted)', border: 'none', paddingLeft: '6px' },
  '.cm-specialChar': { color: 'var(--bad)' },
  '&.cm-focused .cm-matchingBracket': { backgroundColor: 'var(--hover)', outline: '1px solid var(--line)' },
  '.cm-selectionMatch': { backgroundColor: 'var(--hover)' },
  '.cm-panels': { backgroundColor: 'var(--raised)', color: 'var(--text)', borderColor: 'var(--line) !important' },
  '.cm-panel.cm-search': { padding: '6px 34px 6px 10px', fontFamily: 'var(--sans)' },
  '.cm-panel.cm-search .cm-textfield': {
    width: 'min(240px, 100%)',
    height: '26px',
    backgroundColor: 'var(--page)',
    border: '1px solid var(--line)',
    borderRadius: '5px',
    fontSize: 'var(--code-size)',
  },
  '.cm-panel.cm-search label': { fontSize: '12px' },
  '.cm-panel.cm-search [name=close]': { height: '26px', border: 0, fontSize: '18px' },
  '.cm-button, .cm-panel .cm-button': {
    height: '26px',
    backgroundImage: 'none',
    backgroundColor: 'var(--raised)',
    border: '1px solid var(--line)',
    borderRadius: '5px',
    fontFamily: 'var(--sans)',
    fontSize: '12px',
  },
  '.cm-chunkButtons .cm-button': { height: '20px', color: 'var(--text)', border: '1px solid var(--line)' },
  '.cm-changedLine, .cm-insertedLine': { backgroundColor: 'var(--added) !important' },
  '.cm-deletedChunk': { backgroundColor: 'var(--removed) !important', paddingLeft: '6px' },
  '.cm-changedText': { background: 'var(--added-text) !important' },
  '.cm-deletedText, .cm-deletedChunk .cm-deletedText': { background: 'var(--removed-text) !important' },
  [MARKED.map((mark) => `${mark}, ${mark} *`).join()]: { color: 'var(--text) !important' },
  '.cm-collapsedLines': { background: 'var(--raised) !important', color: 'var(--muted) !important' },
})

const linesOf = (text: string): Text => Text.of(text.split(lineSeparatorOf(text)))

/**
 * An editor that preserves the text exactly, apart from the user's edits. Its document holds lines, which are joined
 * with the separator of the initial text. A new line therefore gets that separator, however it was inserted.
 */
export class CodeEditor {
  readonly #view: EditorView
  readonly #separator: string

  constructor(parent: HTMLElement, options: EditorOptions) {
    this.#separator = lineSeparatorOf(options.text)
    const state = EditorState.create({ doc: linesOf(options.text), extensions: extensionsFor(options) })
    this.#view = new EditorView({ state, parent })
  }

  get text(): string {
    return this.#view.state.doc.sliceString(0, undefined, this.#separator)
  }

  /** Replaces the text as an undoable edit. */
  replace(text: string): void {
    this.#view.dispatch({ changes: { from: 0, to: this.#view.state.doc.length, insert: linesOf(text) } })
  }

  /** Moves the cursor to offset `at`, in UTF-16 code units of `text`. */
  select(at: number): void {
    const position = Text.of(this.text.slice(0, at).split(this.#separator)).length
    this.#view.dispatch({ selection: { anchor: position }, scrollIntoView: true })
    this.#view.focus()
  }

  focus(): void {
    this.#view.focus()
  }

  close(): void {
    this.#view.destroy()
  }
}

/**
 * Renders the button that restores the original text of a chunk. The accept button is hidden, because changes are kept
 * by default.
 */
function revertButton(type: 'accept' | 'reject', act: (event: MouseEvent) => void): HTMLElement {
  const button = document.createElement('button')
  button.textContent = 'Use theirs'
  button.className = 'cm-button'
  button.hidden = type === 'accept'
  button.addEventListener('click', act)
  return button
}

function extensionsFor(options: EditorOptions): Extension[] {
  const {
    text,
    label,
    language = 'Text',
    isReadOnly = false,
    hasLineNumbers = true,
    original,
    canRevert = false,
    onChange,
  } = options
  return [
    // CodeMirror turns every inserted CR into a line break. With mixed line endings, that would alter moved lines.
    ...(text.includes('\r') && lineSeparatorOf(text) === '\n'
      ? [
          EditorState.lineSeparator.of('\n'),
          EditorView.clipboardInputFilter.of((pasted) => pasted.replaceAll(/\r\n?/g, '\n')),
        ]
      : []),
    EditorState.readOnly.of(isReadOnly),
    EditorView.lineWrapping,
    EditorView.contentAttributes.of({ 'aria-label': label, tabindex: '0' }),
    EditorView.updateListener.of(({ docChanged }) => {
      if (docChanged) onChange?.()
    }),
    ...(hasLineNumbers ? [lineNumbers()] : []),
    highlightSpecialChars(),
    highlightSelectionMatches(),
    history(),
    search({ top: true }),
    // Tab is left unbound, so that keyboard users can move the focus out of the editor.
    keymap.of([...defaultKeymap, ...historyKeymap, ...searchKeymap]),
    ...(language === 'Text'
      ? []
      : [language === 'JSON' ? json() : yaml(), bracketMatching(), syntaxHighlighting(highlightStyle)]),
    ...(original === undefined
      ? []
      : [
          unifiedMergeView({
            original: linesOf(original),
            mergeControls: canRevert ? revertButton : false,
            collapseUnchanged: { margin: 3, minSize: 8 },
          }),
        ]),
    editorTheme,
  ]
}
