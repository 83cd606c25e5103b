/** Conformance cases of the question by which caches learn of changes. */

import type { ChangedKeys } from '../../contract/contract.ts'
import { bytes, type Case, type CaseContext, casesOf, check, checkEqual } from './case.ts'

type Ask = (since: string | undefined, wait?: number) => Promise<ChangedKeys>

export const CACHE_CASES: readonly Case[] = casesOf({
  async 'the changed keys of a map come with their newest revisions, and are unknown at the first call'(context) {
    const { driver, name } = context
    const ask = await askerOf(context, 'a')
    const first = await ask(undefined)
    check(first.changes === undefined, 'the first answer must not name changes')
    await driver.maps.set(name, 'a', bytes('1'), {})
    const { revision } = await driver.maps.set(name, 'a', bytes('2'), {})
    await driver.maps.set(`${name}-other`, 'a', bytes('3'), {})
    const written = await ask(first.position)
    checkChanges(written, [{ key: 'a', revision }])
    checkChanges(await ask(first.position), [{ key: 'a', revision }])
    checkChanges(await ask(written.position), [])
    await driver.maps.delete(name, 'a', {})
    const deleted = await ask(written.position, 1000)
    checkChanges(deleted, [{ key: 'a', revision: 0n }])
    // An engine that never names a key has shown nothing.
    context.needs('maps.changedKeys', (written.changes ?? deleted.changes) !== undefined)
  },
})

/** Returns the function that asks the shard of this key. */
async function askerOf({ driver: { maps }, name }: CaseContext, key: string): Promise<Ask> {
  const { receipt } = await maps.get(name, key, {})
  return (since, wait = 0) => maps.changedKeys(name, receipt.shard, { since, wait })
}

/** An engine may always say that any key has changed, such as after an election. */
function checkChanges({ changes }: ChangedKeys, wanted: ChangedKeys['changes']): void {
  checkEqual(changes ?? wanted, wanted, 'the changed keys')
}
