// The jump dialog, which finds any key, lock or node by part of its name.
import { useEffect, useRef, useState } from 'preact/hooks'
import { messageOf } from '../../lib/errors.ts'
import { Dialog } from '../components/dialog.ts'
import { keyToFocus } from '../components/editor.ts'
import { html } from '../components/html.ts'
import { Icon } from '../components/icons.ts'
import { route } from '../components/router.ts'
import { COMMAND_KEY } from '../components/platform.ts'
import type { UiKey } from '../model/key-names.ts'
import { parseRoute } from '../model/route.ts'
import { findTargets, FOUND_MAX, keyTarget, type JumpTarget, type JumpTargets } from '../api-client/search.ts'

/** Recently opened keys, most recent first. */
const recent = new Set<UiKey>()
const RECENT = 6
route.subscribe(({ key }) => {
  if (key === undefined) return
  const others = [...recent].filter((other) => other !== key).slice(0, RECENT - 1)
  recent.clear()
  for (const name of [key, ...others]) recent.add(name)
})

/** Debounce delay between a keystroke and the search. */
const TYPING_MS = 120
const NOTHING = { typed: '', found: [], isComplete: false }

function useTargets(typed: string): JumpTargets & { readonly isCurrent: boolean; readonly failure: string } {
  const [targets, setTargets] = useState<JumpTargets & { typed: string }>(NOTHING)
  const [failure, setFailure] = useState('')
  useEffect(() => {
    const controller = new AbortController()
    const { signal } = controller
    const search = async (): Promise<void> => {
      try {
        for await (const next of findTargets(typed, signal)) {
          if (signal.aborted) return
          const known = typed === '' ? Array.from(recent, (name) => keyTarget(name, 'recently opened')) : []
          setTargets({ ...next, typed, found: [...known, ...next.found] })
          setFailure('')
        }
      } catch (error) {
        if (!signal.aborted) setFailure(messageOf(error))
      }
    }
    const timer = setTimeout(() => void search(), typed === '' ? 0 : TYPING_MS)
    return () => {
      clearTimeout(timer)
      controller.abort()
    }
  }, [typed])
  return { ...targets, isCurrent: targets.typed === typed, failure }
}

/** The header button that opens the dialog. It also shows the keyboard shortcut. */
export const JumpButton = ({ onClick }: { onClick: () => void }) => html`
  <button class="jump-button" type="button" title="Jump to a key, lock or node" onClick=${onClick}>
    <${Icon} name="search" /><span>Jump to …</span><kbd>${COMMAND_KEY} K</kbd>
  </button>
`

function noteOn(found: number, isComplete: boolean): string {
  if (!isComplete) return 'Searching …'
  if (found === 0) return 'No matching keys, locks or nodes.'
  return found > FOUND_MAX ? 'Showing the first results. Keep typing to narrow the search.' : ''
}

export function Jump({ onClose }: { onClose: () => void }) {
  const [typed, setTyped] = useState('')
  const { found, isComplete, isCurrent, failure } = useTargets(typed.trim())
  /** True if Enter was pressed before results arrived. The first result then opens automatically. */
  const [isEager, setEager] = useState(false)
  /**
   * The target selected with the arrow keys. It is tracked by its link, so that later results do not move the
   * selection.
   */
  const [chosen, choose] = useState<string>()
  const at = Math.max(
    0,
    found.findIndex(({ address }) => address === chosen),
  )
  const open = (target: JumpTarget | undefined): void => {
    if (target === undefined) return
    onClose()
    location.hash = target.address
  }
  /** Only Enter focuses the editor. After a tap, that would open the on-screen keyboard. */
  const enter = (target: JumpTarget | undefined): void => {
    open(target)
    keyToFocus.set(target && parseRoute(target.address).key)
  }
  useEffect(() => {
    if (isEager && isCurrent) enter(found[0])
  }, [isEager, isCurrent, found])
  const onKeyDown = (event: KeyboardEvent): void => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key]
    if (event.isComposing || (step === undefined && event.key !== 'Enter' && event.key !== 'Escape')) return
    event.preventDefault()
    // By default, Escape would only clear the search input.
    if (event.key === 'Escape') onClose()
    else if (step === undefined && isCurrent && found.length > 0) enter(found[at])
    else if (step === undefined) setEager(true)
    else choose(found[(at + step + found.length) % found.length]?.address)
  }
  return html`
    <${Dialog} title="Jump to a key, lock or node" kind="jump" onCancel=${onClose}>
      <input
        type="search"
        role="combobox"
        aria-expanded="true"
        aria-controls="targets"
        aria-activedescendant=${found.length === 0 ? undefined : `target-${at}`}
        aria-label="Search by name"
        placeholder="Search by name"
        autocapitalize="off"
        autocomplete="off"
        spellcheck=${false}
        value=${typed}
        onInput=${(event: InputEvent) => {
          setTyped((event.target as HTMLInputElement).value)
          choose(undefined)
          setEager(false)
        }}
        onKeyDown=${onKeyDown}
      />
      <div id="targets" role="listbox" aria-label="Results">
        ${found.map((target, index) => html`<${TargetRow} key=${target.address} target=${target} index=${index} isChosen=${index === at} onOpen=${open} />`)}
      </div>
      <p class="hint" role="status">${failure || noteOn(found.length, isComplete)}</p>
    <//>
  `
}

interface RowProps {
  readonly target: JumpTarget
  readonly index: number
  readonly isChosen: boolean
  readonly onOpen: (target: JumpTarget) => void
}

function TargetRow({ target, index, isChosen, onOpen }: RowProps) {
  const row = useRef<HTMLDivElement>(null)
  useEffect(() => {
    if (isChosen) row.current!.scrollIntoView({ block: 'nearest' })
  }, [isChosen])
  return html`
    <div
      id=${`target-${index}`}
      class="target"
      role="option"
      ref=${row}
      aria-selected=${isChosen}
      onClick=${() => onOpen(target)}
    >
      <${Icon} name=${target.kind} />
      <span class="name">${target.label}</span>
      <span class="value">${target.hint}</span>
    </div>
  `
}
