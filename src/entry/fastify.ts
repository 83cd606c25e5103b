/** The entry `troupe/fastify` has the plugins for Fastify. */

import { checkVersion } from '../platform/system/library-versions.ts'

export type { TroupeConsoleOptions } from '../integration/fastify/console.ts'
export { troupeConsole } from '../integration/fastify/console.ts'
export type { TroupePluginOptions } from '../integration/fastify/plugin.ts'
export { troupePlugin } from '../integration/fastify/plugin.ts'
export type { AccessOptions, Authorized } from '../integration/http/mount.ts'
export type { HttpUser } from '../tool/server/access/user.ts'

checkVersion('fastify')
