// Identifies the operating system, for this module only. Other modules ask for what they need from it.

export const IS_LINUX = process.platform === 'linux'
export const IS_WINDOWS = process.platform === 'win32'
