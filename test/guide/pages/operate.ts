import { CLOSE, type Pages } from './page.ts'

export const OPERATE: Pages = {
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
