// npm and npx run commands in a shell that does not forward signals, so SIGTERM would stop npm and the shell but leave
// the node running. This process therefore terminates itself when that shell exits.

const LOOK_MS = 250

/**
 * Matches a script that runs only this program. The shell of any other script may exit without having been signaled.
 */
const ALONE = /^'?quorate'?(?:\s[^&;|]*)?$/

/** Sends SIGTERM to this process when its npm shell exits. */
export function endWithNpm(host: Pick<NodeJS.Process, 'env' | 'pid' | 'ppid' | 'kill'> = process): void {
  if (!ALONE.test(host.env['npm_lifecycle_script'] ?? '')) return
  // Child processes must not inherit the variable, because their parent is not the npm shell.
  delete host.env['npm_lifecycle_script']
  const shell = host.ppid
  const looking = setInterval(() => {
    if (host.ppid === shell) return
    clearInterval(looking)
    host.kill(host.pid, 'SIGTERM')
  }, LOOK_MS)
  looking.unref()
}
