/**
 * Lists the attributes that Troupe's spans may have. Names outside `troupe.` are those of the OpenTelemetry semantic
 * conventions 1.44, with their types and meanings.
 */

export const SPAN_ATTRIBUTES = {
  'db.system.name': { type: 'string', meaning: '`troupe`, in spans of maps' },
  'db.collection.name': { type: 'string', meaning: 'the map' },
  'db.operation.name': { type: 'string', meaning: 'the method that was called, such as `set`' },
  'db.operation.batch.size': { type: 'int', meaning: 'how many operations a batch has' },
  'db.response.status_code': { type: 'string', meaning: 'the error code with which an operation on a map has failed' },
  'messaging.system': { type: 'string', meaning: '`troupe`, in spans of queues and topics' },
  'messaging.operation.name': { type: 'string', meaning: 'the method that was called, such as `send`' },
  'messaging.operation.type': { type: 'string', meaning: '`create`, `send`, `receive`, `process` or `settle`' },
  'messaging.destination.name': { type: 'string', meaning: 'the queue or the topic' },
  'messaging.destination.partition.id': { type: 'string', meaning: 'the partition of the topic' },
  'messaging.consumer.group.name': { type: 'string', meaning: 'the group that reads the topic' },
  'messaging.message.id': { type: 'string', meaning: 'the id of the message' },
  'messaging.message.conversation_id': { type: 'string', meaning: 'the flow to which the message belongs' },
  'messaging.batch.message_count': { type: 'int', meaning: 'how many messages a batch has' },
  'rpc.system.name': { type: 'string', meaning: '`troupe`, in spans of actors and entities' },
  'rpc.method': { type: 'string', meaning: 'the actor or the entity, a slash, and its handler' },
  'error.type': { type: 'string', meaning: 'the error code, or the name of the error’s class' },
  'server.address': { type: 'string', meaning: 'the host of the node that was asked' },
  'server.port': { type: 'int', meaning: 'the port of the node that was asked' },
  'troupe.node': { type: 'string', meaning: 'the node that did the work' },
  'troupe.shard': { type: 'int', meaning: 'the shard that has the key' },
  'troupe.lock.name': { type: 'string', meaning: 'the lock, the election or the barrier' },
  'troupe.schedule.name': { type: 'string', meaning: 'the schedule that fired' },
  'troupe.message.attempt': { type: 'int', meaning: 'how often the message was delivered, from 1' },
  'troupe.message.wait_ms': { type: 'int', meaning: 'how long the message was due before its handler began' },
  'troupe.run.id': { type: 'string', meaning: 'the id of the run of a workflow' },
  'troupe.run.state': { type: 'string', meaning: 'the state in which the run has ended' },
  'troupe.step.attempt': { type: 'int', meaning: 'the number of the attempt of a step, from 1' },
} as const

export type AttributeName = keyof typeof SPAN_ATTRIBUTES

/** The attributes of one of Troupe's own spans. The compiler refuses unknown names and wrong types. */
export type SpanAttributes = {
  readonly [Name in AttributeName]?: (typeof SPAN_ATTRIBUTES)[Name]['type'] extends 'int' ? number : string
}
