/** Contains the tables of flows: messages that wait until others, their children, are done. */

export const FLOW_TABLES: string = `
-- The children of flows. 'result' is null until the child has ended.
CREATE TABLE @.children (
  queue text COLLATE "C" NOT NULL,
  flow bigint NOT NULL,
  child int NOT NULL,
  result bytea,
  PRIMARY KEY (queue, flow, child)
);

-- The flows that wait for a message.
CREATE TABLE @.parents (
  queue text COLLATE "C" NOT NULL,
  message bigint NOT NULL,
  flow_queue text COLLATE "C" NOT NULL,
  flow bigint NOT NULL,
  child int NOT NULL
);
CREATE INDEX parents_message ON @.parents (queue, message);

-- The messages of flows, by the names of the flows.
CREATE TABLE @.flows (
  queue text COLLATE "C" NOT NULL,
  name bytea NOT NULL,
  message bigint NOT NULL,
  PRIMARY KEY (queue, name)
);
`
