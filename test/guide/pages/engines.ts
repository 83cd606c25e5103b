import { CLOSE, type Pages } from './page.ts'

export const ENGINES: Pages = {
  'docs/guide/engines/overview.md': { end: CLOSE, needs: 'etcd' },
  'docs/guide/engines/etcd.md': {
    end: `console.log((await troupe.map(defineMap('users')).get('ann'))?.value, lock.name); ${CLOSE}`,
    prints: ["{ name: 'Ann' } nightly"],
    needs: 'etcd',
  },
  'docs/guide/engines/nats.md': {
    end: `await new Promise((again) => setTimeout(again, 500)); ${CLOSE}`,
    prints: ['to ann'],
    needs: 'nats',
  },
  'docs/guide/engines/kafka.md': { isOnlyCompiled: true },
  'docs/reference/engines/kafka.md': { isOnlyCompiled: true },
  'docs/guide/engines/postgres-hosting.md': { isOnlyCompiled: true },
  'docs/reference/engines/postgres-hosting.md': {
    reader: 'declare const signer: { getAuthToken(): Promise<string> }',
    isOnlyCompiled: true,
  },
  'docs/guide/engines/migrate.md': { isOnlyCompiled: true },
  'docs/guide/engines/combine.md': { isOnlyCompiled: true },
  'docs/guide/engines/postgres-transactions.md': { isOnlyCompiled: true },
  'docs/reference/engines/postgres.md': { isOnlyCompiled: true },
  'docs/guide/engines/postgres.md': { isOnlyCompiled: true },
  'docs/guide/engines/rabbitmq.md': { isOnlyCompiled: true },
  'docs/guide/engines/sqs.md': { isOnlyCompiled: true },
  'docs/guide/engines/tools.md': { isOnlyCompiled: true },
  'docs/guide/engines/redis.md': { isOnlyCompiled: true },
  'docs/reference/engines/write-a-driver.md': {
    end: `console.log((await troupe.map(defineMap('users')).get('ann'))?.value); ${CLOSE}`,
    prints: ["{ name: 'Ann' }"],
  },
}
