/** The entry `troupe/socket.io` has the adapter that joins the Socket.IO servers of several processes. */

export { createAdapter } from '../integration/socket.io/adapter.ts'
export type { AdapterOptions } from '../integration/socket.io/options.ts'
