/** Planted bugs of messages between programs, of their actors, and of names and groups in the whole cluster. */

const PROGRAMS = 'test/unit/native/engine/cluster/programs.test.ts'
const REMOTE = 'test/unit/api/actor/remote.test.ts'
const NAMES = 'test/unit/api/actor/names.test.ts'
const GROUPS = 'test/unit/api/actor/group.test.ts'

export const PROGRAM_CANARIES = [
  {
    name: 'never notice that a program hangs',
    file: 'native/engine/cluster/program/programs.js',
    find: '++program.silentChecks >= SILENT_CHECKS',
    replace: 'program.silentChecks >= SILENT_CHECKS',
    suite: PROGRAMS,
  },
  {
    name: 'keep the programs of a lost node',
    file: 'native/engine/cluster/program/programs.js',
    find: 'if (link !== undefined)\n            this.#forget(link);',
    replace: '',
    suite: PROGRAMS,
  },
  {
    name: 'drop messages for a slow node without telling anybody',
    file: 'native/engine/cluster/program/programs.js',
    find: "link.state === 'broken'",
    replace: 'false',
    suite: PROGRAMS,
  },
  {
    name: 'never confirm the messages of another program',
    file: 'native/client/peer/peer.js',
    find: 'this.#received - this.#told >= CONFIRMED_BYTES',
    replace: 'false',
    suite: 'test/conformance/native-timed.test.ts',
  },
  {
    name: 'give no notice of a monitor when a program is lost',
    file: 'api/actor/remote/bonds.js',
    find: 'for (const number of this.#own.keys())\n            this.down(number, reason);',
    replace: '',
    suite: REMOTE,
  },
  {
    name: 'leave calls without an answer when a program is lost',
    file: 'api/actor/remote/calls.js',
    find: 'const own = [...this.#own.values()];',
    replace: 'const own = [];',
    suite: REMOTE,
  },
  {
    name: 'let a handler of another program run on when its caller has given up',
    file: 'api/actor/remote/calls.js',
    find: 'call?.fail(error);',
    replace: '',
    suite: REMOTE,
  },
  {
    name: 'keep an actor that has lost its name',
    file: 'api/actor/remote/names.js',
    find: 'const lost = () => {',
    replace: 'const lost = () => { return;',
    suite: NAMES,
  },
  {
    name: 'keep the name of an actor that has ended',
    file: 'api/actor/remote/names.js',
    find: 'down: () => void release()',
    replace: 'down: () => { }',
    suite: NAMES,
  },
  {
    name: 'find an actor that has ended',
    file: 'api/actor/remote/names.js',
    find: 'actor !== undefined && (await this.#programs.runs(actor))',
    replace: 'actor !== undefined',
    suite: NAMES,
  },
  {
    name: 'keep the group members of a killed program',
    file: 'api/actor/remote/groups.js',
    find: 'for (const id of far.groups.keys())',
    replace: 'for (const id of [])',
    suite: GROUPS,
  },
  {
    name: 'let members leave while their program reconnects',
    file: 'api/actor/remote/groups.js',
    find: 'clock.now() + GRACE_MS',
    replace: 'clock.now()',
    suite: GROUPS,
  },
  {
    name: 'end all memberships of an actor with one of them',
    file: 'api/actor/remote/groups.js',
    find: 'if (count > 1)',
    replace: 'if (false)',
    suite: GROUPS,
  },
]
