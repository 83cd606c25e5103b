import { CLOSE, type Pages, WAIT } from './page.ts'

export const FRAMEWORKS: Pages = {
  'docs/guide/frameworks/fastify.md': {
    reader: `
      const delivered: string[] = []
      function deliver(to: string) { delivered.push(to) }`,
    end: `
      console.log((await app.inject({ method: 'POST', url: '/welcome/ann' })).statusCode, (await app.inject('/ready')).statusCode)
      while (delivered.length === 0) ${WAIT}
      await app.close()
      console.log(...delivered, troupe.signal.aborted)`,
    prints: ['202 200', 'ann true'],
  },
  'docs/guide/frameworks/nestjs.md': {
    reader: `
      import { TerminusModule } from '@nestjs/terminus'
      import { memoryDriver } from 'troupe'
      const delivered: string[] = []
      async function deliver(to: string) { delivered.push(to) }
      class Settings { nodes = ['127.0.0.1:7400'] }
      class SettingsModule {}`,
    end: `
      await app.listen(0, '127.0.0.1')
      await fetch(await app.getUrl() + '/welcome/ann', { method: 'POST' })
      while (delivered.length === 0) ${WAIT}
      await app.close()
      @Module({ imports: [TroupeModule.forRoot({ driver: memoryDriver() }), TerminusModule], controllers: [ReadyController] })
      class Checked {}
      const other = await NestFactory.create(Checked, { logger: false })
      await other.listen(0, '127.0.0.1')
      console.log(...delivered, (await fetch(await other.getUrl() + '/ready')).status)
      await other.close()`,
    prints: ['ann 200'],
  },
  'docs/guide/frameworks/mount.md': {
    reader: `
      import { once } from 'node:events'
      import { Module } from '@nestjs/common'
      import { NestFactory } from '@nestjs/core'
      import { TroupeModule } from 'troupe/nestjs'
      const userOf = ({ headers }: { headers: { cookie?: string } }) => headers.cookie ? { email: 'ann', isAdmin: false } : undefined
      class LoginGuard { canActivate() { return true } }`,
    end: `
      @Module({ imports: [TroupeModule.forRoot(troupe)], controllers: [OpsController] })
      class Ops {}
      const nest = await NestFactory.create(Ops, { logger: false })
      await nest.init()
      await fastify.ready()
      for (const each of [createServer(app), server, fastify.server, nest.getHttpServer()]) {
        await once(each.listen(0, '127.0.0.1'), 'listening')
        const url = 'http://127.0.0.1:' + each.address().port + '/ops'
        const headers = { cookie: 'ann', 'x-key': 'a secret' }
        console.log((await fetch(url, { headers })).status, (await fetch(url)).status)
        each.close()
      }
      await nest.close()`,
    prints: ['200 401', '200 401', '200 401', '200 401'],
  },
  'docs/guide/frameworks/sessions.md': { reader: "const secret = 's'.repeat(32)", end: CLOSE },
  'docs/guide/frameworks/rate-limits.md': {
    end: `console.log((await fastify.inject().post('/login')).headers['x-ratelimit-remaining']); ${CLOSE}`,
    prints: ['4'],
  },
  'docs/guide/frameworks/nestjs-throttler.md': {
    reader: `
      import { NestFactory } from '@nestjs/core'
      import { getStorageToken } from '@nestjs/throttler'`,
    end: `
      const app = await NestFactory.createApplicationContext(AppModule, { logger: false })
      console.log((await app.get(getStorageToken()).increment('ann', 1000, 1, 0, 'default')).totalHits)
      await app.close()`,
    prints: ['1'],
  },
  'docs/guide/frameworks/rate-limiter-flexible.md': { end: CLOSE, prints: ['4 attempts left'] },
  'docs/guide/frameworks/keyv.md': { end: CLOSE, prints: ['90'] },
  'docs/guide/frameworks/unstorage.md': { end: `await unwatch(); ${CLOSE}`, prints: ["[ 'users:ann' ]"] },
  'docs/guide/frameworks/server-sent-events.md': {
    end: `console.log((await GET(new Request('http://localhost'))).headers.get('content-type')); ${CLOSE}`,
    prints: ['text/event-stream'],
  },
}
