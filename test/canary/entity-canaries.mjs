/** Planted bugs of entities. */

const CALLS = 'test/unit/api/entity/call.test.ts'
const TIMERS = 'test/unit/api/entity/timer.test.ts'

export const ENTITY_CANARIES = [
  {
    name: 'run the call of an entity again that was carried out',
    file: 'api/entity/run/task.js',
    find: 'answerAgain(request, record.calls, parts, name)',
    replace: 'false',
    suite: 'test/unit/api/entity/programs.test.ts',
  },
  {
    name: 'begin a call of an entity whose caller has given up',
    file: 'api/entity/run/instance.js',
    find: 'if (request.isOver)\n                return undefined;',
    replace: '',
    suite: CALLS,
  },
  {
    name: 'forget the earlier events of an entity when it records another one',
    file: 'api/entity/state/journal.js',
    find: 'writer.raw(former);',
    replace: 'writer.raw(former.subarray(0, 5 + snapshotBytes));',
    suite: 'test/unit/api/entity/events.test.ts',
  },
  {
    name: 'keep all events of an entity instead of a snapshot',
    file: 'api/entity/state/journal.js',
    find: 'if (isLong ||',
    replace: 'if (false ||',
    suite: 'test/unit/api/entity/events.test.ts',
  },
  {
    name: 'trace the calls that wait for an entity as parts of the first one',
    file: 'api/entity/run/trace.js',
    find: 'await tracer.run({ ...span.context, steps: trace.steps }, work)',
    replace: 'await work()',
    suite: 'test/unit/api/entity/trace.test.ts',
  },
  {
    name: 'share objects between an entity and its callers',
    file: 'api/entity/state/copy.js',
    find: 'isPrimitive(value) ? value : codec.decode(codec.encode(value))',
    replace: 'value',
    suite: CALLS,
  },
  {
    name: 'see only chains of entities that wait, and not two that call each other',
    file: 'api/entity/run/cycle.js',
    find: 'last.run?.awaited ?? []',
    replace: '[]',
    suite: CALLS,
  },
  {
    name: 'leave the timers of a deleted entity in their queue',
    file: 'api/entity/run/run.js',
    find: 'for (const timer of timers)\n            this.clearTimer(timer);',
    replace: '',
    suite: TIMERS,
  },
  {
    name: 'end a cron timer when one of its firings becomes a dead letter',
    file: 'api/entity/call/timer-worker.js',
    find: 'await this.#fire(firing, true, error === undefined ? [attempts] : [attempts, error]);',
    replace: '',
    suite: TIMERS,
  },
  {
    name: 'refuse all changes of a group commit because of one',
    file: 'api/entity/run/group-commit.js',
    find: 'changes.length > 1 &&',
    replace: 'false &&',
    suite: 'test/unit/api/entity/group-commit.test.ts',
  },
  {
    name: 'give the handler of a timer another idempotency key at each attempt',
    file: 'api/entity/run/run.js',
    find: 'if (due !== undefined)',
    replace: 'if (false)',
    suite: 'test/unit/api/entity/idempotency.test.ts',
  },
  {
    name: 'write the whole state of an entity for each small change',
    file: 'api/entity/state/difference.js',
    find: 'hunks.length > MOST_HUNKS ||',
    replace: 'true ||',
    suite: 'test/unit/api/entity/state.test.ts',
  },
]
