/** The section of docs/reference/engines.md about the behaviour that no promise of the driver contract covers. */

export const DIFFERENCES: string = `## Without a retention

| engine | a record goes | a dead letter goes |
| --- | --- | --- |
| Troupe, PostgreSQL, Redis | after a week, once each group has committed it | when somebody removes it |
| NATS, RabbitMQ | after a week | when somebody removes it |
| Kafka | after a week, or as an existing topic is set | when somebody removes it, or as an existing topic is set |
| SQS | - | after 14 days |

Groups keep their offsets until they are deleted, except on Kafka, where \`offsets.retention.minutes\` decides. On
RabbitMQ, the dead letters of version 0.5.0 and earlier still expire after 14 days.

## Where PostgreSQL differs

\`npm run campaign -- postgres-differ\` runs random programs of maps, locks and queues on PostgreSQL and on the memory
driver, and compares their answers. These differences remain:

| case | Troupe's own engine and the memory driver | PostgreSQL |
| --- | --- | --- |
| the largest message | 256 MiB | 64 MiB |
| a message above 1 MiB | \`inspect\` omits its value, and some options are refused | like any other message |
| \`limit\` of a queue | counts each shard | counts the whole queue. Concurrent senders may exceed it, and so may a thousandth of it. |
| \`perKey.limit\` | exact | Concurrent senders may exceed it, and each send counts the messages of its key. |
| a handler emits to its own queue | the handled message ends afterwards, so it still has its room and its deduplication id | the handled message ends first |
| a flow is sent again while a child's queue is full | \`FULL\` | a duplicate |
| \`drop-oldest\`, with several messages in one commit | drops before each message | drops after the last one |
| the next of several keys, after delays, removals and changes of priority | the key that was ready first in its shard | the key that a worker found ready first |
| a message that a lost worker had fetched and not begun | stays as it was | counts as running at that [crash](messages/retries.md#crashes). With \`receive\`, it fails one attempt, but not two in a row. |
| \`rate\` and \`startedAt\` of a fetched message | count from the start of its handler | count from the fetch |
| a read of a map with a \`limit\` | counts as a use at once | counts up to a second later |
`
