/** Wraps a driver, so that its calls become spans, and messages carry the trace in which they were sent. */

import { required } from '../../base/assert.ts'
import type { Headers } from '../../base/binary/headers.ts'
import type { NotableCall } from '../../telemetry/metric/meters.ts'
import type { SpanAttributes } from '../../telemetry/trace/attribute.ts'
import type { SpanStart } from '../../telemetry/trace/scope.ts'
import type { Span } from '../../telemetry/trace/span.ts'
import type { Tracer } from '../../telemetry/trace/tracer.ts'
import type {
  CallOptions,
  Flows,
  Locks,
  Maps,
  OutgoingMessage,
  QueuedMessage,
  Queues,
  Schedules,
  Topics,
  Transactions,
} from '../contract.ts'
import type { TracedOptions } from '../facet/call.ts'
import type { CompleteDriver } from './complete.ts'
import { wrapDriver } from './wrap.ts'

export function tracedDriver(driver: CompleteDriver, tracer: Tracer): CompleteDriver {
  return wrapDriver(driver, {
    maps: (maps) => tracedMaps(maps, tracer),
    queues: (queues) => tracedQueues(queues, tracer),
    flows: (flows) => tracedFlows(flows, tracer),
    schedules: (schedules) => tracedSchedules(schedules, tracer),
    topics: (topics) => tracedTopics(topics, tracer),
    locks: (locks) => tracedLocks(locks, tracer),
    transactions: (transactions) => tracedTransactions(transactions, tracer),
  })
}

/** Creates a trace for a failed or slow call after the call has ended. */
export function traceNotable(tracer: Tracer, { kind, operation, name, startedAt, error }: NotableCall): void {
  // The span of the handler has the outcome of an acknowledgement.
  if (operation === 'acknowledge' || !tracer.takesNotable()) return
  const start = { map: mapStart, queue: producerStart, topic: producerStart, lock: lockStart }[kind](operation, name)
  tracer.begin(start, undefined, startedAt).end(error)
}

function withSpan<Options extends CallOptions>(options: Options, trace: Span): Options {
  const traced: Options & TracedOptions = { ...options, trace }
  return traced
}

function tracedMaps(maps: Maps, tracer: Tracer): Partial<Maps> {
  const begin = (name: string, map: string): Span | undefined =>
    tracer.takesCall() ? mapSpan(tracer, name, map) : undefined
  return {
    get: (map, key, options) => {
      const span = begin('get', map)
      return span === undefined ? maps.get(map, key, options) : span.follow(maps.get(map, key, withSpan(options, span)))
    },
    getAs: (map, key, options, convert) => {
      const span = begin('get', map)
      if (span === undefined) return required(maps.getAs?.(map, key, options, convert), 'a read')
      return span.follow(maps.get(map, key, withSpan(options, span))).then(convert)
    },
    set: (map, key, value, options) => {
      const span = begin('set', map)
      if (span === undefined) return maps.set(map, key, value, options)
      return span.follow(maps.set(map, key, value, withSpan(options, span)))
    },
    delete: (map, key, options) => {
      const span = begin('delete', map)
      if (span === undefined) return maps.delete(map, key, options)
      return span.follow(maps.delete(map, key, withSpan(options, span)))
    },
    writeWithAck: (map, key, value, options) => {
      const span = begin(value === undefined ? 'delete' : 'set', map)
      const call = span === undefined ? options : withSpan(options, span)
      const written = required(maps.writeWithAck?.(map, key, value, call), 'a write with `ack`')
      return span === undefined ? written : span.follow(written)
    },
  }
}

function mapSpan(tracer: Tracer, name: string, map: string): Span {
  return tracer.begin(mapStart(name, map), tracer.scope)
}

function mapStart(name: string, map: string): SpanStart {
  const attributes = { 'db.system.name': 'troupe', 'db.collection.name': map, 'db.operation.name': name }
  return { name: `${name} ${map}`, kind: 'client', attributes }
}

function lockStart(name: string, lock: string): SpanStart {
  return { name: `${name} ${lock}`, kind: 'client', attributes: { 'troupe.lock.name': lock } }
}

function producer(tracer: Tracer, name: string, destination: string, more?: SpanAttributes): Span | undefined {
  return tracer.takesCall() ? tracer.begin(producerStart(name, destination, more), tracer.scope) : undefined
}

function producerStart(name: string, destination: string, more: SpanAttributes = {}): SpanStart {
  const attributes = {
    'messaging.system': 'troupe',
    'messaging.operation.name': name,
    'messaging.operation.type': 'send',
    'messaging.destination.name': destination,
    ...more,
  }
  return { name: `${name} ${destination}`, kind: 'producer', attributes }
}

/**
 * Returns the message with other headers. Names each field, because on Node 20 an object that is built by spreading has
 * a new shape each time, so that every later access is slow.
 */
function withHeaders(message: OutgoingMessage, headers: Headers): OutgoingMessage {
  const { key, payload, delay, ttl, priority, deduplication } = message
  return { key, payload, headers, delay, ttl, priority, deduplication }
}

function tracedQueues(queues: Queues, tracer: Tracer): Partial<Queues> {
  return {
    send: (queue, message, options) => {
      if (!tracer.mayTrace) return queues.send(queue, message, options)
      const { scope } = tracer
      const span = tracer.takesCallIn(scope) ? tracer.begin(producerStart('send', queue.name), scope) : undefined
      const isCarried = (span ?? scope) !== undefined && tracer.isOn
      const headers = isCarried ? tracer.headers(message.headers, span, scope) : message.headers
      const carrying = headers === message.headers ? message : withHeaders(message, headers)
      if (span === undefined) return queues.send(queue, carrying, options)
      const sent = queues.send(queue, carrying, withSpan(options, span))
      return span.follow(sent, ({ id }) => ({ 'messaging.message.id': id }))
    },
  }
}

/** Runs a call as a span. Only for calls that are too rare for their closures to matter. */
function follow<Options extends CallOptions, Result>(
  span: Span | undefined,
  options: Options,
  call: (options: Options) => Promise<Result>,
): Promise<Result> {
  return span === undefined ? call(options) : span.follow(call(withSpan(options, span)))
}

function tracedFlows(flows: Flows, tracer: Tracer): Partial<Flows> {
  const carrying = <Sent extends QueuedMessage>(sent: Sent, span: Span | undefined): Sent => ({
    ...sent,
    message: { ...sent.message, headers: tracer.headers(sent.message.headers, span) },
  })
  return {
    sendFlow: (flow, options) => {
      if (!tracer.isOn) return flows.sendFlow(flow, options)
      const span = producer(tracer, 'sendFlow', flow.queue.name, {
        'messaging.batch.message_count': flow.children.length + 1,
      })
      const children = flow.children.map((child) => carrying(child, span))
      const traced = { ...carrying(flow, span), children }
      return follow(span, options, (call) => flows.sendFlow(traced, call))
    },
  }
}

/**
 * Adds a trace to the messages of schedules. Each message begins a trace of its own, which refers to the one in which
 * the schedule was set. Outside of a trace nothing is added: programs set their schedules at each start, which must
 * change nothing.
 */
function tracedSchedules(schedules: Schedules, tracer: Tracer): Partial<Schedules> {
  return {
    schedule: (queue, id, rule, options) => {
      if (!tracer.isOn) return schedules.schedule(queue, id, rule, options)
      const span = producer(tracer, 'schedule', queue.name, { 'troupe.schedule.name': id })
      const traced = { ...rule, headers: tracer.scope === undefined ? rule.headers : tracer.cause(rule.headers, span) }
      return follow(span, options, (call) => schedules.schedule(queue, id, traced, call))
    },
  }
}

function tracedTopics(topics: Topics, tracer: Tracer): Partial<Topics> {
  return {
    publish: (topic, record, options) => {
      if (!tracer.isOn) return topics.publish(topic, record, options)
      const { scope } = tracer
      const span = tracer.takesCallIn(scope) ? tracer.begin(producerStart('publish', topic.name), scope) : undefined
      const traced = { key: record.key, payload: record.payload, headers: tracer.headers(record.headers, span, scope) }
      if (span === undefined) return topics.publish(topic, traced, options)
      return span.follow(topics.publish(topic, traced, withSpan(options, span)))
    },
  }
}

function tracedLocks(locks: Locks, tracer: Tracer): Partial<Locks> {
  return {
    acquire: (name, options) => {
      const span = tracer.takesCall() ? tracer.begin(lockStart('acquire', name), tracer.scope) : undefined
      return follow(span, options, (call) => locks.acquire(name, call))
    },
  }
}

function tracedTransactions(transactions: Transactions, tracer: Tracer): Partial<Transactions> {
  return {
    commit: (place, effects, options) => {
      if (!tracer.takesCall()) return transactions.commit(place, effects, options)
      const span = mapSpan(tracer, 'commit', place.map)
      return span.follow(transactions.commit(place, effects, withSpan(options, span)))
    },
  }
}
