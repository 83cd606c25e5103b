import { CLOSE, type Pages, WAIT } from './page.ts'

export const WORKFLOWS: Pages = {
  'docs/guide/workflows/workflows.md': {
    reader: `
      import { memoryDriver } from 'troupe'
      interface Order { customer: string; item: string }
      const stock = { reserve: async (_: Order) => ({ parcel: 'parcel 1' }), release: async (_: { parcel: string }) => {} }
      async function pay({ customer }: Order, key: string, _?: AbortSignal) { if (customer === 'bob') throw new Declined(); return key }
      async function refund(_: string) {}
      async function remind(_: string) {}
      async function priceAt(shop: string, item: string) { return shop.charAt(0) + item.length }
      const billed: number[] = []
      async function bill(month: number) { billed.push(month) }`,
    end: `
      await troupe.close()
      const again = await open({ dataDir: './data', workflows: [approval] })
      console.log(await again.workflow(approval).run('trip-3').result())
      await again.close()
      const other = await open({ driver: memoryDriver(), workflows: [payment, review, quote, basket, subscription, archive] })
      await (await other.workflow(archive).start(1)).result()
      console.log(await (await other.workflow(payment).start({ customer: 'bob', item: 'tea' })).result())
      console.log(...(await (await other.workflow(basket).start(['tea', 'cake'], { id: 'a' })).result()))
      console.log(await (await other.workflow(review).startAndSignal('review-a', { item: 'tea,cake' }, 'rated', 4)).result())
      await other.workflow(subscription).start(1)
      while (billed.length === 0) ${WAIT}
      await other.close()`,
    prints: ['parcel 1', 'true', 'copying page 0', 'declined', 'n3 s3 n4 s4', 'tea,cake: 4 stars'],
  },
  'docs/guide/workflows/sagas.md': {
    reader: `
      import { memoryDriver } from 'troupe'
      async function book(what: string) { return what }
      async function unbook(booking: string) { console.log('unbooked', booking) }
      async function charge(_: number, __: string) {}
      async function voidIfPaid(_: string) {}
      async function lock(car: string) { console.log('locked', car) }`,
    end: `
      const other = await open({ driver: memoryDriver(), workflows: [checkout, sale, rental, stay] })
      console.log(await (await other.workflow(stay).startAndSignal('a', undefined, 'accepted')).result())
      await other.map(stock).set('tea', 3)
      await (await other.workflow(checkout).start(500)).result()
      await (await other.workflow(sale).start('tea')).result()
      console.log((await other.map(stock).get('tea'))?.value)
      const rented = await other.workflow(rental).start('the van')
      while ((await rented.status())?.state !== 'waiting') ${WAIT}
      await rented.cancel()
      await rented.result().catch((error) => console.log(error.code))
      await other.close()
      ${CLOSE}`,
    prints: [
      'unbooked hotel in Rome',
      'unbooked flight to Rome',
      'no car is left',
      'suite',
      '2',
      'locked the van',
      'CANCELLED',
    ],
  },
  'docs/guide/workflows/updates.md': { end: CLOSE, prints: ['300', 'false'] },
  'docs/guide/workflows/streams.md': {
    reader: `
      let asked = 0
      async function* askModel(_question: string, _signal: AbortSignal) {
        yield 'Sencha '
        if (asked++ === 0) throw new Error('the model is overloaded')
        yield* ['is ', 'green.']
      }`,
    end: CLOSE,
    prints: ['Sencha is green.'],
  },
  'docs/guide/workflows/starts-and-limits.md': {
    reader: `
      import { memoryDriver } from 'troupe'
      const mailed: string[] = []
      async function mail(user: string) { return 'mailed ' + mailed[mailed.push(user) - 1] }
      async function render({ tenant }: { tenant: string }) { return 'report of ' + tenant }`,
    end: `
      while (!mailed.includes('ann')) ${WAIT}
      console.log(await troupe.workflow(welcome).run('welcome-ann').result())
      const other = await open({ driver: memoryDriver(), workflows: [report] })
      console.log(await (await other.workflow(report).start({ tenant: 'acme' })).result())
      await other.close()
      ${CLOSE}`,
    prints: ['mailed ann', 'report of acme'],
  },
  'docs/guide/workflows/operate.md': {
    reader: `
      const done = new Set<string>()
      async function check(_: string) { done.add('check') }
      async function reserve(_: string) { done.add('reserve') }`,
    end: `
      await again.result()
      console.log(status?.id, events[0]?.type, ...done, (await again.status())?.version)
      ${CLOSE}`,
    prints: ['order-8', 'order-7 start check reserve 2'],
  },
}
