/** `etcd()`: the driver for an etcd cluster. */

import { badArgument, refuseUnknownOptions } from '../../base/argument.ts'
import type { Connection, FacetDriver, Facets } from '../../contract/contract.ts'
import { listAddresses, urlOf } from '../shared/addresses.ts'
import { askedTls, badAddress, hasBrokenLogin } from '../shared/server-url.ts'
import { WatchStarts } from '../shared/watch-starts.ts'
import { EtcdClient, type Login } from './client.ts'
import { EtcdLeases } from './lease.ts'
import { EtcdLocks } from './locks.ts'
import { EtcdMaps } from './maps.ts'
import { EtcdKeys } from './names.ts'
import { checkEtcd, etcdStatus, pingEtcd } from './status.ts'
import { EtcdWatches } from './watches.ts'

/** Options of the driver for etcd. */
export interface EtcdOptions extends Login {
  /** The beginning of all keys that the driver uses. It ends with `/`. Default `'troupe/'`. */
  readonly prefix?: string
}

/** The facets that etcd supports. */
export interface EtcdDriver extends Connection, Pick<Facets, 'maps' | 'watches' | 'locks' | 'elections' | 'leases'> {}

const OPTIONS: ReadonlySet<string> = new Set<keyof EtcdOptions>(['prefix', 'username', 'password', 'tls'])

/**
 * A driver that keeps maps, locks and elections in an etcd cluster (3.4 or later).
 *
 * @param addresses of its members, such as `http://127.0.0.1:2379`
 * @example
 * const troupe = await open({ driver: etcd(['https://e1:2379', 'https://e2:2379'], { username: 'app', password }) })
 */
export function etcd(addresses: string | readonly string[], options: EtcdOptions = {}): EtcdDriver {
  refuseUnknownOptions('etcd', options, OPTIONS)
  const { prefix = 'troupe/', ...login } = options
  if (typeof prefix !== 'string' || !/^[!-~]{0,255}\/$/.test(prefix)) {
    throw badArgument('prefix', "printable ASCII that ends with '/', such as 'shop/'", prefix)
  }
  const urls = urlsOf(addresses)
  const secure = ({ href }: URL): URL => new URL(href.replace(/^http:/, 'https:'))
  const client = new EtcdClient(askedTls(urls, login.tls).tls ? urls.map(secure) : urls, login)
  const names = new EtcdKeys(prefix)
  const starts = new WatchStarts()
  const leases = new EtcdLeases(client, names)
  const locks = new EtcdLocks(client, names, leases)
  return {
    name: 'etcd',
    maps: new EtcdMaps(client, names, starts),
    watches: new EtcdWatches(client, names, starts),
    locks,
    elections: locks,
    leases,
    connect: (call) => checkEtcd(client, names, call),
    ping: (call) => pingEtcd(client, names, call),
    status: (call) => etcdStatus(client, names, call),
    async close() {
      await leases.close()
      client.close()
    },
  } satisfies FacetDriver
}

function urlsOf(given: string | readonly string[]): readonly URL[] {
  return listAddresses('addresses', "an array of at least one address, such as 'http://127.0.0.1:2379'", given).map(
    (address) => {
      const url = urlOf(address)
      if (url !== undefined && /^https?:$/.test(url.protocol) && url.pathname === '/' && !hasBrokenLogin(url))
        return url
      throw badAddress(
        'an address of etcd',
        'http://127.0.0.1:2379',
        address,
        'pass the login as `username` and `password`',
      )
    },
  )
}
