// npm and npx run commands in a shell that does not forward signals, so SIGTERM would stop npm and the shell but leave
// the node running. This process therefore terminates itself when that shell exits.

const POLL_MS = 250

/**
 * Matches a script that runs only this program. The shell of any other script may exit without having been signaled.
 */
const SINGLE_COMMAND = /^'?quorate'?(?:\s[^&;|]*)?$/

/** Sends SIGTERM to this process when its npm shell exits. */
export function exitWithNpmShell(host: Pick<NodeJS.Process, 'env' | 'pid' | 'ppid' | 'kill'> = process): void {
  if (!SINGLE_COMMAND.test(host.env['npm_lifecycle_script'] ?? '')) return
  // Child processes must not inherit the variable, because their parent is not the npm shell.
  delete host.env['npm_lifecycle_script']
  const shell = host.ppid
  const timer = setInterval(() => {
    if (host.ppid === shell) return
    clearInterval(timer)
    host.kill(host.pid, 'SIGTERM')
  }, POLL_MS)
  timer.unref()
}
