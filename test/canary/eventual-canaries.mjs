/** Planted bugs of eventually consistent maps; see `canaries.mjs`. */

const CONVERGENCE = 'test/unit/native/engine/protocol/eventual/convergence.test.ts'
const ABSENCE = 'test/unit/native/engine/protocol/eventual/absence.test.ts'
const HINTS = 'test/unit/native/engine/protocol/eventual/hints.test.ts'
const CLOCK = 'test/unit/base/causality/version-vector.test.ts'
const MAP = 'test/unit/api/data/eventual-map.test.ts'
const CLUSTER = 'test/simulation/eventual.test.ts'
const options = ['--workload', 'eventual']

export const EVENTUAL_CANARIES = [
  {
    name: 'keep hints without a limit',
    file: 'native/engine/protocol/eventual/hints.js',
    find: 'this.#bytes > LIMIT_BYTES',
    replace: 'false',
    suite: HINTS,
  },
  {
    name: 'wait for ever for the answer to hints',
    file: 'native/engine/protocol/eventual/exchange.js',
    find: 'now - peer.handoff.heardAt > PATIENCE_MS',
    replace: 'false',
    suite: HINTS,
  },
  {
    name: 'accept a value again that was seen and deleted',
    file: 'native/engine/protocol/eventual/replica.js',
    find: '!this.seen.has(plain.added)',
    replace: 'true',
    suite: ABSENCE,
  },
  {
    name: 'overwrite the only value of a key with one whose writer had not seen it',
    file: 'native/engine/protocol/eventual/replica.js',
    find: 'compareDots(present, plain.removed) === 0',
    replace: 'true',
    suite: CONVERGENCE,
  },
  {
    name: 'leave the seen changes out of a snapshot of eventually consistent maps',
    file: 'native/engine/cluster/eventual/log-journal.js',
    find: 'yield* head;',
    replace: '',
    suite: 'test/unit/native/engine/cluster/eventual-journal.test.ts',
  },
  {
    name: 'let a late snapshot have the changes that were seen when it is written, not those of its position',
    file: 'native/engine/cluster/eventual/log-journal.js',
    find: 'replica.seen.copy()',
    replace: 'replica.seen',
    suite: 'test/unit/native/engine/cluster/eventual-journal.test.ts',
  },
  {
    name: 'let a late snapshot replace the log that has its omitted keys',
    file: 'native/engine/host/local-log.js',
    find: 'this.#save(this.#planned)',
    replace: 'this.#save({ ...this.#plan(), records: this.#planned.records })',
    suite: 'test/unit/native/engine/host/local-store.test.ts',
  },
  {
    name: 'let a node go on that has learned of its removal from the meta group',
    file: 'native/engine/cluster/node/node.js',
    find: 'this.#introductions.hasLeft && !this.#groups.hasLeft',
    replace: 'false',
    suite: CLUSTER,
  },
  {
    name: 'send a value back to a replica that has deleted it',
    file: 'native/engine/protocol/eventual/comparison.js',
    find: 'else if (seen.has(dot))',
    replace: 'else if (false)',
    suite: CONVERGENCE,
  },
  {
    name: 'let news wait for a slow node in memory that later news overwrite',
    file: 'native/engine/cluster/node/contact/window.js',
    find: 'new Uint8Array(frame)',
    replace: 'frame',
    suite: 'test/unit/native/engine/cluster/node/contact/window.test.ts',
  },
  {
    name: 'let a new connection begin with a part of the news',
    file: 'native/engine/protocol/eventual/exchange.js',
    find: 'this.flush(now);\n        const dueAt',
    replace: 'const dueAt',
    suite: ABSENCE,
  },
  {
    name: 'confirm a comparison after some of its changes were lost',
    file: 'native/engine/protocol/eventual/exchange.js',
    find: '#missed(peer, now) {\n        peer.own = undefined;',
    replace: '#missed(peer, now) {',
    suite: ABSENCE,
  },
  {
    name: 'go on counting in a part of a counter that was deleted',
    file: 'native/engine/protocol/eventual/draft.js',
    find: '&& item.count?.deletedLatest === 0',
    replace: '',
    suite: ABSENCE,
  },
  {
    name: 'keep the older one of two deletions of a counter',
    file: 'contract/model/eventual/item.js',
    find: 'one.count.deletedLatest >= other.count.deletedLatest',
    replace: 'one.count.deletedLatest <= other.count.deletedLatest',
    suite: CONVERGENCE,
  },
  {
    name: 'forget the deletion of a counter before all replicas have it',
    file: 'native/engine/protocol/eventual/aging.js',
    find: 'this.#deletedCounts, confirmedAt,',
    replace: 'this.#deletedCounts, now,',
    suite: CONVERGENCE,
  },
  {
    name: 'forget a deletion before all replicas have it',
    file: 'native/engine/protocol/eventual/aging.js',
    find: 'Math.max(confirmedAt, now - DELETION_MS)',
    replace: 'now',
    suite: ABSENCE,
  },
  {
    name: 'take over the time of a node whose clock is hours ahead',
    file: 'base/causality/hybrid-clock.js',
    find: 'upTo(latest, shown)',
    replace: 'shown',
    suite: CLOCK,
  },
  {
    name: 'stay hours ahead after the clock was corrected',
    file: 'base/causality/hybrid-clock.js',
    find: 'upTo(latest, this.#last)',
    replace: 'this.#last',
    suite: CLOCK,
  },
  {
    name: 'continue an earlier life of a node before the others have sent its last changes',
    file: 'native/engine/cluster/eventual/eventual-maps.js',
    find: 'if (this.#confirmedAt > Number.NEGATIVE_INFINITY)',
    replace: 'if (true)',
    suite: CLUSTER,
  },
  {
    name: 'give a counter a further part with each start of its node',
    file: 'native/engine/cluster/eventual/eventual-maps.js',
    find: 'if (this.#confirmedAt > Number.NEGATIVE_INFINITY)',
    replace: 'if (false)',
    suite: CLUSTER,
  },
  {
    name: 'take changes for lost that are still on their way',
    file: 'native/engine/cluster/eventual/eventual-maps.js',
    find: 'const isComplete = since < completeAt;',
    replace: 'const isComplete = true;',
    suite: CLUSTER,
  },
  {
    name: 'send all values of a key that are too large for an answer',
    file: 'native/engine/protocol/eventual/reading.js',
    find: 'return fits ? item',
    replace: 'return true ? item',
    suite: CLUSTER,
  },
  {
    name: 'accept the context of another key',
    file: 'api/data/change-text.js',
    find: 'place === placeOf(map, key) && ',
    replace: '',
    suite: MAP,
  },
  {
    name: 'confirm a write of an eventually consistent map before it is on disk',
    file: 'native/engine/cluster/eventual/eventual-maps.js',
    find: 'this.#ports.log.sync(() => {',
    replace: '((answer) => answer())(() => {',
    seeds: 30,
    options,
  },
  {
    name: 'send an addition to a counter again after a lost connection',
    file: 'native/client/route/router.js',
    find: 'if (operation.verb.isSentOnce !== true)',
    replace: 'if (true)',
    seeds: 30,
    options,
  },
]
