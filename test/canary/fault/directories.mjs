/** Planted bugs that undo one correction each; see `../canaries.mjs`. */

const OUTDATED = 'test/unit/native/engine/host/log/outdated.test.ts'
const FOUNDING = 'test/simulation/founding.test.ts'
const LOCK = 'test/unit/platform/disk/directory-lock.test.ts'

/** @type {import('../../../scripts/canary.mjs').Canary[]} */
export const FAULTS = [
  {
    name: 'take a new node that starts again for one that has lost its charter',
    file: 'native/engine/cluster/node/join/charter.js',
    find: 'return hasData ?',
    replace: 'return logged.size > 0 ?',
    suite: FOUNDING,
  },
  {
    name: 'confirm eventually consistent writes on a node without a cluster',
    file: 'native/engine/cluster/node/leaderless.js',
    find: 'if (!this.#ports.introductions.isFounded)',
    replace: 'if (false)',
    suite: FOUNDING,
  },
  {
    name: 'take a log segment that was cut for one with a torn tail',
    file: 'native/engine/host/log/segment-files.js',
    find: 'if (size < expected)',
    replace: 'if (false)',
    suite: OUTDATED,
  },
  {
    name: 'note how far the log reaches only when it falls idle',
    file: 'native/engine/host/log/write-ahead-log.js',
    find: 'this.#unnoted >= COMMITS_BETWEEN_NOTES',
    replace: 'false',
    suite: OUTDATED,
  },
  {
    name: 'take old values in a recycled segment for batches of the log',
    file: 'native/engine/host/log/scan.js',
    find: '|| !segment.salts.has(header.salt)',
    replace: '',
    suite: OUTDATED,
  },
  {
    name: 'compare the clocks of two machines to judge a lock',
    file: 'platform/disk/directory-lock.js',
    find: 'if (now.fingerprint !== first.fingerprint)',
    replace: 'if (Date.now() - Number.parseFloat(now.fingerprint) < 20_000)',
    suite: LOCK,
  },
  {
    name: 'write to a data directory that was taken over during a suspension',
    file: 'platform/disk/directory-lock.js',
    find: 'if (readIfThere(this.#path) !== this.#text)',
    replace: 'if (false)',
    suite: LOCK,
  },
  {
    name: 'let a replica vote that was restored from an older copy',
    file: 'native/engine/protocol/raft/replica.js',
    find: 'this.log.isCoveredBy(last) && this.recovery?.allows(last) !== false',
    replace: 'this.log.isCoveredBy(last)',
    suite: 'test/unit/native/engine/protocol/raft/raft.test.ts',
  },
  {
    name: 'believe one voter about the terms that a restored replica has forgotten',
    file: 'native/engine/protocol/raft/recovery.js',
    find: 'replica.otherNodes.every(',
    replace: 'replica.otherNodes.some(',
    suite: 'test/unit/native/engine/protocol/raft/raft.test.ts',
  },
  {
    name: 'accept a node whose directory does not know its last start',
    file: 'native/engine/cluster/node/join/incarnation.js',
    find: 'starts[at] === last.start',
    replace: 'true',
    suite: 'test/unit/native/engine/cluster/node/join/incarnation.test.ts',
  },
  {
    name: 'let a twin take the place of a node that answers',
    file: 'platform/network/tcp-network.js',
    find: 'standing.start !== start',
    replace: 'false',
    suite: 'test/unit/platform/network/duplicate-node.test.ts',
  },
  {
    name: 'forget that a log lacked its end once it goes on',
    file: 'native/engine/cluster/node/join/charter.js',
    find: 'encodeCharter({ ...charter, ...changed, damaged })',
    replace: 'encodeCharter({ ...charter, damaged })',
    suite: 'test/unit/native/engine/cluster/node/join/charter.test.ts',
  },
  {
    name: 'believe each leader that says what this replica has forgotten',
    file: 'native/engine/protocol/raft/contradiction.js',
    find: 'matchedTerm !== term || ',
    replace: 'matchedTerm >= 0 || ',
    suite: 'test/unit/native/engine/protocol/raft/contradiction.test.ts',
  },
  {
    name: 'believe a doubt of a peer that has trusted this node',
    file: 'native/engine/cluster/node/contact/transport.js',
    find: 'introduction.past.isReceiverOutdated && peer.hasTrusted',
    replace: 'false',
    suite: 'test/unit/native/engine/cluster/outdated-directory.test.ts',
  },
  {
    name: 'go on voting while the disk notes that this node is outdated',
    file: 'native/engine/cluster/node/node.js',
    find: 'if (this.#recovery.isNoting)',
    replace: 'if (false)',
    suite: 'test/unit/native/engine/cluster/outdated-directory.test.ts',
  },
  {
    name: 'commit what an older copy holds in the place of what was confirmed',
    file: 'native/engine/protocol/raft/follower.js',
    find: 'if (replica.matchedTerm === replica.term)',
    replace: 'if (message.commit <= lastIndex)',
    suite: 'test/unit/native/engine/protocol/raft/raft.test.ts',
  },
  {
    name: 'wait for ever with another entry in the place of one that was confirmed',
    file: 'native/engine/protocol/raft/follower.js',
    find: 'if (previous.index <= replica.leaderMatch)',
    replace: 'if (previous.index < 0)',
    suite: 'test/unit/native/engine/protocol/raft/raft.test.ts',
  },
]
