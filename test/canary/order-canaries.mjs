/** Planted bugs in the order of writes to keys that can move. */

const ORDER = 'test/simulation/move-order.test.ts'

export const ORDER_CANARIES = [
  {
    name: 'let a write overtake an earlier one whose key moves',
    file: 'native/client/route/router.js',
    find: '!this.order.holds(operation, operation.ordered)',
    replace: 'true',
    suite: ORDER,
  },
  {
    name: 'let the transaction of a tenant overtake earlier writes',
    file: 'native/client/queue/transactions.js',
    find: 'written.add(orderedKey(map, key));',
    replace: '',
    suite: ORDER,
  },
  {
    name: 'let `clear` overtake earlier writes to a range-sharded map',
    file: 'native/client/map/ranged.js',
    find: 'await this.#afterWrites(map, options);',
    replace: '',
    suite: ORDER,
  },
  {
    name: 'search the held writes of a key from the beginning for each one that ends',
    file: 'native/client/route/line.js',
    find: 'this.#cursor.next()',
    replace: 'this.#items.values().next()',
    suite: 'test/simulation/held-writes.test.ts',
  },
  {
    name: 'send an aborted set in a new session, in which its id is wrong',
    file: 'native/client/route/batch.js',
    find: ' || losesId',
    replace: '',
    suite: 'test/unit/native/engine/cluster/batches.test.ts',
  },
  {
    name: 'strand a batch whose first set ends while its shard has no leader',
    file: 'native/client/route/router.js',
    find: 'if (operation.members !== undefined)',
    replace: 'if (false)',
    suite: 'test/unit/native/engine/cluster/batches.test.ts',
  },
]
