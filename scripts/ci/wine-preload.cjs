// Loaded into every Node.js process under Wine 8, which lacks the socket option for the delay of TCP keep-alive.
// Without this file, every connection that sets the option would fail.
const { _createServerHandle: createHandle } = require('node:net')

const handle = createHandle('127.0.0.1', 0, 4)
Object.getPrototypeOf(handle).setKeepAlive = () => 0
handle.close()
