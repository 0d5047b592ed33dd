// Formats commands that a user can paste into the shells of this system.
import { IS_WINDOWS } from './os.ts'

/** In Windows PowerShell, `curl` is an alias of another command. */
export const CURL = IS_WINDOWS ? 'curl.exe' : 'curl'

export function shellQuote(text: string): string {
  if (/^[A-Za-z0-9_./@%+=:,-]+$/.test(text)) return text
  // cmd.exe has no single quotes. Text that other shells would expand within double quotes keeps them anyway.
  if (IS_WINDOWS && !/["$`%!]|\\$/.test(text)) return `"${text}"`
  return `'${text.replaceAll("'", String.raw`'\''`)}'`
}
