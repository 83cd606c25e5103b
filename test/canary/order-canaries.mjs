/** Planted bugs in the order of writes to keys that can move. */

const ORDER = 'test/simulation/move-order.test.ts'

export const ORDER_CANARIES = [
  {
    name: 'let a write overtake an earlier one whose key moves',
    file: 'driver/native/route/router.js',
    find: '!this.order.holds(operation, operation.ordered)',
    replace: 'true',
    suite: ORDER,
  },
  {
    name: 'let the transaction of a tenant overtake earlier writes',
    file: 'driver/native/queue/transactions.js',
    find: 'written.add(orderedKey(map, key));',
    replace: '',
    suite: ORDER,
  },
  {
    name: 'let `clear` overtake earlier writes to a range-sharded map',
    file: 'driver/native/map/ranged.js',
    find: 'await this.#afterWrites(map, options);',
    replace: '',
    suite: ORDER,
  },
]
