/** The entry `troupe/http` has the console and the HTTP API as a handler for a server of the application. */

export type { HandlerOptions, HttpHandler } from '../integration/http/handler.ts'
export { createHandler } from '../integration/http/handler.ts'
export type { AccessOptions, Authorized } from '../integration/http/mount.ts'
export type { HttpUser } from '../tool/server/access/user.ts'
