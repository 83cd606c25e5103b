/** The entry `troupe/socket.io` has the adapter that joins the Socket.IO servers of several processes. */

import type { AdapterOptions as ExactAdapterOptions } from '../integration/socket.io/options.ts'
import type { Loose } from './loose/loose.ts'

export { createAdapter } from '../integration/socket.io/adapter.ts'
export type { AdapterOptions as ExactAdapterOptions } from '../integration/socket.io/options.ts'

export type AdapterOptions = Loose<ExactAdapterOptions, 'heartbeatInterval' | 'heartbeatTimeout' | 'retention'>
