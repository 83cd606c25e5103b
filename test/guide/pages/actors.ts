import { CLOSE, type Pages, WAIT } from './page.ts'

export const ACTORS: Pages = {
  'docs/guide/actors/actors.md': {
    end: CLOSE,
    prints: ['42', 'title: numbers', 'one', 'two', 'true welcome'],
  },
  'docs/guide/actors/actors-in-a-cluster.md': {
    reader: `
      import { open } from 'troupe'
      import { memoryDriver } from 'troupe/driver'
      const driver = memoryDriver()
      const [worker, troupe] = [await open({ driver }), await open({ driver })]`,
    end: `${WAIT}; await worker.close(); ${CLOSE}`,
    prints: ['1', '42', "[ 'ann' ]", 'ann reads: hello'],
  },
  'docs/guide/actors/supervision.md': {
    end: CLOSE,
    prints: ['5', 'order 1 of ann', 'to ann'],
  },
  'docs/guide/actors/entities.md': {
    end: `
      console.log('items', (await troupe.entity(cart, 'cart-42').items()).join(' '))
      ${CLOSE}`,
    prints: ["cart-42 { items: [ 'sku-1', 'sku-2' ] }", 'items sku-1 sku-2'],
  },
  'docs/guide/actors/entity-timers.md': {
    end: `
      const bank = await open({ entities: [payer, payee] })
      await bank.entity(payer, 'ann').transfer('bob', 30)
      while (!(await bank.entities(payee).exists('bob'))) ${WAIT}
      console.log((await bank.entities(payee).inspect('bob'))?.state)
      await bank.close()
      ${CLOSE}`,
    prints: ['{ balance: 30 }'],
  },
}
