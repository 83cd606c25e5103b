import { expect, test } from 'vitest'
import { defineQueue } from '../../../../../../src/api/message/queue.ts'
import { FakeTerminal } from '../../fake-terminal.ts'

test.each(['peek books --state delayed', 'inspect books ID'])(
  '`queue %s` says that a flow waits for its children',
  async (command) => {
    const terminal = new FakeTerminal()
    const { id } = await terminal.troupe.queue(defineQueue('books')).sendFlow('atlas', ({ send }) => {
      send(defineQueue('pages'), 1)
    })
    await terminal.run(`queue ${command.replace('ID', id)}`)
    expect(terminal.out.join('\n')).toMatch(/due.* when its children are done/)
  },
)
