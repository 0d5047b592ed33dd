// The color theme: light, dark, or the system setting. The user's choice is kept in local storage.
const NAME = 'quorate-theme'
const dark = matchMedia('(prefers-color-scheme: dark)')

const systemTheme = (): string => (dark.matches ? 'dark' : 'light')

const apply = (): void => {
  document.documentElement.dataset['theme'] = localStorage.getItem(NAME) ?? systemTheme()
}

apply()
dark.addEventListener('change', apply)

/** Toggles between light and dark. If the result matches the system setting, the UI follows the system again. */
export function toggleTheme(): void {
  const next = document.documentElement.dataset['theme'] === 'dark' ? 'light' : 'dark'
  if (next === systemTheme()) localStorage.removeItem(NAME)
  else localStorage.setItem(NAME, next)
  apply()
}
