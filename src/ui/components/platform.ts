// The modifier key for shortcuts: Command on Apple devices and Control elsewhere.
const isApple = /Mac|iPhone|iPad/.test(navigator.platform)

export const COMMAND_KEY = isApple ? '⌘' : 'Ctrl'

export const isCommand = ({ ctrlKey, metaKey }: KeyboardEvent): boolean => (isApple ? metaKey : ctrlKey)
