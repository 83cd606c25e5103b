/** Planted bugs of the founding of a cluster. */

const FOUNDING = {
  file: 'native/engine/cluster/node/join/founding.js',
  seeds: 150,
  options: ['--workload', 'founding'],
}

export const FOUNDING_CANARIES = [
  {
    name: 'founding: forget that the node has met a cluster',
    find: 'this.#hasMetCluster ||= this.#settings.nodes > 0;',
    replace: '',
    ...FOUNDING,
  },
  {
    name: 'founding: agree to the nodes that were met, whatever the others have agreed to',
    find: 'if (this.#isOpen && lists.length > 0)',
    replace: 'if (false)',
    ...FOUNDING,
  },
  {
    name: 'founding: found a cluster while a node that runs does not answer',
    find: '(this.#settings.unanswered?.().length ?? 0) > 0',
    replace: 'false',
    ...FOUNDING,
  },
]
