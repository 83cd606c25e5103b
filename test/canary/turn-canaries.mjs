/** Planted bugs in the order in which a node syncs, executes and answers, and in how it reads its log. */

export const TURN_CANARIES = [
  {
    name: 'leave what a sync has confirmed to some later turn',
    file: 'native/engine/host/host.js',
    find: '(this.#isConfirmed || this.#dirty.length > 0)',
    replace: '(this.#dirty.length > 0)',
    suite: 'test/unit/native/engine/host/host.test.ts',
  },
  {
    name: 'never execute what nobody waits for',
    file: 'native/engine/host/host.js',
    find: 'this.#guard(() => this.#executeBehind())',
    replace: '',
    suite: 'test/unit/native/engine/host/host.test.ts',
  },
  {
    name: 'answer for a follower that has not executed what it knows to be decided',
    file: 'native/engine/cluster/group/group.js',
    find: 'this.execute();\n        const age = this.ageMs;',
    replace: 'const age = this.ageMs;',
    suite: 'test/unit/native/engine/cluster/execution.test.ts',
  },
  {
    name: 'write zeros over what the last page of the log had',
    file: 'platform/disk/appended-file.js',
    find: 'pages.set(this.#lastPage.subarray(0, inPage));',
    replace: 'pages.fill(0, 0, inPage);',
    suite: 'test/unit/platform/disk/appended-file.test.ts',
  },
  {
    name: 'take damage in the middle of the log for its torn end',
    file: 'native/engine/host/log/recovery.js',
    find: 'if (witness !== undefined)',
    replace: 'if (witness === null)',
    suite: 'test/unit/native/engine/host/log/recovery.test.ts',
  },
]
