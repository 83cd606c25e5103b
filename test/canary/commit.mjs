/** Planted bugs of transactions over several shards; see `canaries.mjs`. */

const INTENTS = 'native/engine/machine/intent/intent.js'
const TURNS = ['--workload', 'turns', '--shards', '3']
const ACCOUNTS = ['--workload', 'accounts', '--shards', '3']

export const COMMIT = [
  {
    name: 'commit although the home has given the transaction up',
    file: INTENTS,
    find: 'readDecision(task).tickets.some(isRefused) ? STATUS.busy : STATUS.ok',
    replace: 'STATUS.ok',
    seeds: 20,
    options: [...ACCOUNTS, '--nodes', '1', '--faults', 'stall'],
  },
  {
    name: 'read a key without waiting for its intent',
    file: INTENTS,
    find: 'return holder === undefined ? [] : [holder.ticket];',
    replace: 'return [];',
    seeds: 10,
    options: ACCOUNTS,
  },
  {
    name: 'prepare a shard without checking the conditions of its keys',
    file: INTENTS,
    find: 'this.#ports.keyValue.check(part);',
    replace: 'setOutcome(outcome, STATUS.ok);',
    seeds: 10,
    options: ACCOUNTS,
  },
  {
    name: 'decide in a home whose keys another transaction holds',
    file: INTENTS,
    find: 'if (this.#mayDecide(decided, task))',
    replace: 'if (this.#mayDecide(decided, task) || true)',
    seeds: 20,
    options: ACCOUNTS,
  },
  {
    name: 'count the ttl of a key from when its shard applies the intent',
    file: INTENTS,
    find: 'keyValue.apply({ ...part, time: Math.min(since, part.time) });',
    replace: 'keyValue.apply(part);',
    seeds: 100,
    options: ['--workload', 'expiry', '--nodes', '3', '--faults', 'crash,pause,partition'],
  },
  {
    name: 'send the keyed messages of a commit through the outbox',
    file: 'native/client/queue/effects.js',
    find: 'const isHeld = order !== undefined && this.#ports.router.sessions.level >= LEVEL_0_4;',
    replace: 'const isHeld = false;',
    seeds: 10,
    options: TURNS,
  },
  {
    name: 'let a plain send overtake the message of an intent',
    file: INTENTS,
    find: 'const isMessage = isStrict && head.session !== 0 && isOrdered(kind);',
    replace: 'const isMessage = false;',
    seeds: 20,
    options: [...TURNS, '--nodes', '3', '--faults', 'slow-link'],
  },
  {
    name: 'give a transaction no turn after a conflict',
    file: 'api/message/transaction-turn.js',
    find: 'const holdMs = Math.min(Math.ceil(HOLD_MS + 2 * this.#longestMs), TURN_LIMIT_MS);',
    replace: 'const holdMs = HOLD_MS; if (holdMs > 0) return undefined;',
    seeds: 5,
    options: TURNS,
  },
  {
    name: 'let a turn wait for its further keys behind its own rivals',
    file: 'native/engine/machine/intent/claims.js',
    find: 'if (behind.size === 0) this.add(claim);',
    replace: 'if (behind.size >= 0) this.add(claim);',
    seeds: 60,
    options: ['--workload', 'turns', '--nodes', '1', '--shards', '1', '--faults', ''],
  },
  {
    name: 'prepare the shards of a commit one after the other',
    file: 'native/client/commit/attempt.js',
    find: 'if (!this.waits && shards.length > 1) return Promise.all(shards',
    replace: 'if (false) return Promise.all(shards',
    seeds: 9,
    options: ['--workload', 'turns', '--nodes', '1', '--shards', '20', '--faults', '', '--seconds', '2'],
  },
  {
    name: 'let the turn of a dead program hold its keys for good',
    file: 'native/engine/machine/intent/reservations.js',
    find: 'isGranted(claim) && claim.until <= now',
    replace: 'isGranted(claim) && claim.until < 0',
    seeds: 20,
    options: [...TURNS, '--faults', 'kill'],
  },
]
