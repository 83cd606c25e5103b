/** Wine 8 fails a connection that asks for TCP keep-alive before it is made, as `fetch` does. */

const { Socket } = require('node:net')

const { setKeepAlive } = Socket.prototype
Socket.prototype.setKeepAlive = function (...settings) {
  return this.connecting ? this : setKeepAlive.apply(this, settings)
}
