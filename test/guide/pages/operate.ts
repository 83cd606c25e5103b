import { CLOSE, type Pages } from './page.ts'

/** The definitions of the guide "Erase a customer". */
export const ERASED: string = `
  import { defineEntity, defineMap, defineQueue, defineTopic as topicOf, defineWorkflow } from 'troupe'
  const profileChanges = topicOf<string>('profile-changes')
  const profiles = defineMap<string>('profiles', { feed: profileChanges })
  const deliveries = defineQueue<string>('deliveries', { history: true, maxAttempts: 1 })
  const activity = topicOf<string>('activity')
  const board = defineEntity('board', {
    state: () => ({ cards: [] as string[] }),
    handlers: {
      add(self, card: string) {
        self.state.cards.push(card)
        self.setTimer('add', { delay: '1h', input: [card] })
      },
    },
  })
  const onboarding = defineWorkflow('onboarding', async (run, text: string) => {
    await run.step('greet', () => text)
    if (text.endsWith('waits')) await run.sleep('1h')
    return text
  })`

export const OPERATE: Pages = {
  'docs/guide/operate/erase.md': { reader: ERASED, end: CLOSE },
  'docs/guide/operate/shapes.md': {
    reader: 'const [check, reserve] = [String, String]',
    end: CLOSE,
  },
  'docs/guide/operate/production.md': { end: CLOSE },
  'docs/guide/operate/deploys.md': { end: CLOSE },
  'docs/guide/operate/platforms.md': { isOnlyCompiled: true },
  'docs/guide/operate/namespaces.md': { end: 'await shop.close()' },
  'docs/guide/operate/tracing.md': {
    reader: `
      import type { ServerResponse } from 'node:http'
      import { defineQueue } from 'troupe'
      const answer = async (_: unknown, response: ServerResponse) => {
        await troupe.queue(defineQueue('orders')).send('order 1')
        response.end('accepted')
      }`,
    end: `
      await new Promise<void>((listening) => server.listen(0, '127.0.0.1', listening))
      const { port } = server.address() as { port: number }
      console.log(await (await fetch('http://127.0.0.1:' + port)).text())
      server.close()
      ${CLOSE}`,
    prints: ['accepted'],
  },
  'docs/guide/operate/containers.md': {
    end: `
      await new Promise<void>((listening) => server.listen(0, '127.0.0.1', listening))
      const { port } = server.address() as { port: number }
      console.log((await fetch('http://127.0.0.1:' + port)).status)
      server.close()
      ${CLOSE}`,
    prints: ['200'],
  },
}
