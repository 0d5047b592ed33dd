// The completion script for each shell. The typed words are passed to `quorate complete` as arguments and never
// evaluated, because pressing Tab must not execute anything on the line.

/** The script works with bash 3.2 and later. After a redirection operator, it lets the shell complete file names. */
const BASH = `# bash completion for quorate
_quorate() {
  COMPREPLY=()
  [[ \${COMP_WORDS[COMP_CWORD-1]} == *[\\<\\>]* ]] && return
  local word description
  while IFS=$'\\t' read -r word description; do
    [[ $COMP_WORDBREAKS == *=* ]] && word=\${word#*=}
    COMPREPLY+=("$word")
  done < <(quorate complete -- "\${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null)
}
complete -o default -F _quorate quorate
`

/** The script can be installed in fpath or sourced. */
const ZSH = `#compdef quorate
# zsh completion for quorate
_quorate() {
  local line
  local -a found
  for line in "\${(@f)$(quorate complete -- "\${(@)words[2,CURRENT]}" 2>/dev/null)}"; do
    found+=("\${line/$'\\t'/:}")
  done
  if (( $#found )); then
    _describe quorate found
  else
    compset -P '*='
    _files
  fi
}
if [[ $funcstack[1] == _quorate ]]; then _quorate "$@"; else compdef _quorate quorate; fi
`

const FISH = `# fish completion for quorate
function __quorate_complete
    set -l words (commandline -opc)
    set -l current (commandline -ct)
    set -l found (quorate complete -- $words[2..-1] "$current" 2>/dev/null)
    if set -q found[1]
        printf '%s\\n' $found
    else
        __fish_complete_path "$current"
    end
end
complete -c quorate -f -a '(__quorate_complete)'
`

/** Older versions of PowerShell drop empty arguments, so an empty word is passed as a space. */
const POWERSHELL = `# PowerShell completion for quorate
Register-ArgumentCompleter -Native -CommandName quorate -ScriptBlock {
  param($word, $line, $cursor)
  $before = @($line.CommandElements | Select-Object -Skip 1 | Where-Object { $_.Extent.EndOffset -lt $cursor } | ForEach-Object { $_.Extent.Text })
  $current = if ($word) { $word } else { ' ' }
  quorate complete '--' @before $current 2>$null | ForEach-Object {
    $found, $description = $_ -split "\`t", 2
    [System.Management.Automation.CompletionResult]::new($found, $found, 'ParameterValue', "$description ")
  }
}
`

export const SCRIPTS = { bash: BASH, zsh: ZSH, fish: FISH, powershell: POWERSHELL } as const
