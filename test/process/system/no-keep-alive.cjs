/** Wine 8 fails a connection that asks for TCP keep-alive before it is made, as `fetch` does. */

const { Socket } = require('node:net')

Socket.prototype.setKeepAlive = function () {
  return this
}
