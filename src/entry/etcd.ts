/** `troupe/etcd`: the driver that keeps maps, locks and elections in an etcd cluster. */

export type { Login } from '../adapter/etcd/client.ts'
export type { EtcdDriver, EtcdOptions } from '../adapter/etcd/etcd.ts'
export { etcd } from '../adapter/etcd/etcd.ts'
