/** Planted bugs of actors under restarts of nodes, blocked event loops and shutdowns. Random seeds must find them. */

const SEARCH = { seeds: 40, options: ['--workload', 'actor'] }

export const LOSS_ACTORS_CANARIES = [
  {
    name: 'end the links of clients when their node stops',
    file: 'native/client/peer/peers.js',
    find: '!this.#canMove ||',
    replace: 'true ||',
    ...SEARCH,
  },
  {
    name: 'repeat no message when clients find a new route',
    file: 'native/client/peer/peer.js',
    find: 'while (reader.remaining > 0)',
    replace: 'while (false)',
    ...SEARCH,
  },
  {
    name: 'let calls of actors time out before their replies are read',
    file: 'api/actor/process/call.js',
    find: 'atDeadline(this.#deadlines, at,',
    replace: '((fire) => this.#deadlines.scheduler.at(at, () => fire(this.#deadlines.clock.now())))(',
    ...SEARCH,
  },
  {
    name: 'keep any number of replies of actors for a blocked program',
    file: 'api/actor/remote/calls.js',
    find: '!this.#wire.hasRoomFor(content)',
    replace: 'false',
    ...SEARCH,
  },
  {
    name: 'stop actors one after the other at a shutdown',
    file: 'api/actor/process/stop.js',
    find: 'const ended = Promise.all(sameType.reverse().map(stop));',
    replace: 'for (const process of sameType.reverse()) await stop(process); const ended = Promise.resolve();',
    ...SEARCH,
  },
  {
    name: 'let linked actors cut off the clean-ups of each other at a shutdown',
    file: 'api/actor/process/stop.js',
    find: 'root.unlinkAll(roots);',
    replace: ';',
    ...SEARCH,
  },
]
