/** The entry `troupe/redis` has the driver that keeps maps and queues in Redis, as a best effort. */

import { checkVersion } from '../platform/system/library-versions.ts'

export type { RedisLogin } from '../adapter/redis/connect.ts'
export type { RedisDriver, RedisOptions } from '../adapter/redis/redis.ts'
export { redis } from '../adapter/redis/redis.ts'
export type { RedisSentinel } from '../adapter/redis/servers.ts'

checkVersion('ioredis')
