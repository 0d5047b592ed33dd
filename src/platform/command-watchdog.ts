// A watchdog process that terminates the command under a lock if `quorate` itself is killed.
import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'

/** The environment variable that passes {@link Watchdog.marker} to the command. */
export const MARKER_VARIABLE = 'QUORATE_HOLDER'

/**
 * The watchdog is a shell that reads two lines from a pipe: the process or group to signal, and a notice that the
 * command has exited. EOF before the second line means that `quorate` has died, so the shell terminates the command. If
 * EOF comes before the first line, the command may have just started, and the shell finds it by its marker. On a
 * terminal the command shares the process group of `quorate`, and the marker also identifies its descendants.
 *
 * Markers are read from /proc. On systems without /proc, such as macOS, only the given target is signaled. If there is
 * no shell, as in a minimal container image, the command keeps running.
 */
const SCRIPT = `
grace=$0 mark=$1
group_of() {
  read -r stat < "/proc/$1/stat" && set -- \${stat##*) } && echo "$3"
}
own_group=$(group_of "$PPID")
read -r target && read -r _ && exit
end() {
  if [ "$target" ]; then kill -s "$1" -- "$target"; fi
  case $target in -*) return ;; esac
  for file in $(grep -lsF -- "$mark" /proc/[0-9]*/environ); do
    process=\${file#/proc/}
    process=\${process%/environ}
    if [ -z "$target" ] || [ "$(group_of "$process")" = "$own_group" ]; then kill -s "$1" -- "$process"; fi
  done
}
end TERM
sleep "$grace"
end KILL
`

export class Watchdog {
  /** A random string that must be in the command's environment. */
  readonly marker = randomUUID()
  readonly #input

  /** `graceSeconds` is the time between SIGTERM and SIGKILL. Start the watchdog before the command. */
  constructor(graceSeconds: number) {
    const shell = spawn('sh', ['-c', SCRIPT, String(graceSeconds), this.marker], {
      stdio: ['pipe', 'ignore', 'ignore'],
      detached: true,
    })
    shell.on('error', () => {})
    shell.stdin.on('error', () => {})
    shell.unref()
    this.#input = shell.stdin
  }

  /** `target` is a process id, or a negated process group id. */
  watch(target: number): void {
    this.#input.write(`${target}\n`)
  }

  /** Dismisses the watchdog after the command has exited or failed to start. */
  end(): void {
    this.#input.end('ended\nended\n')
  }
}
