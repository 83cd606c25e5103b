/** etcd, used with `etcd3` alone. */

import { built, client, installClients } from '../harness/built.mjs'

/** @param {string} address */
export async function driver(address) {
  return (await built('etcd')).etcd(address)
}

/**
 * @param {string} address
 * @param {string} value
 */
export async function bare(address, value) {
  const problem = installClients()
  if (problem !== undefined) throw new Error(problem)
  const { Etcd3 } = await client('etcd3')
  const etcd = new Etcd3({ hosts: address })
  return {
    /** @param {number} number */
    set: (number) => etcd.put(`bare/key-${number % 1000}`).value(value),
    close: async () => etcd.close(),
  }
}
