/** A duration such as "500ms" or "2s". */
export type Duration = string;

/** The fields of `POST /v1/brokers`, except `topics`. */
export interface BrokerOptions {
  /** The number of nodes, 1 to 9. */
  nodes?: number;
  /** Kafka's broker keys. */
  config?: Record<string, string | number | boolean>;
  /** SASL users and their passwords. */
  users?: Record<string, string>;
  /** Patterns of client IDs that no fault hits. */
  spare?: string[];
  /** Decides which requests a fault with a `chance` hits. */
  seed?: number;
  /** The text of a faults file. */
  faults?: string;
  /** Whether the broker gets an HTTP port with the console, schema registry and REST proxy. */
  console?: boolean;
  /** The time after which the broker is deleted. */
  ttl?: Duration;
  /** The URL of a running `sordini test`; by default `SORDINI_TEST_API`, or a private server. */
  api?: string;
}

/** Topics as `NAME[:PARTITIONS[:REPLICAS[:POLICY]]]`, optionally followed by options. */
export type BrokerArguments = string[] | [...topics: string[], options: BrokerOptions];

/** What a fault does to a request. */
export type Effect =
  | "disconnect"
  | "cut"
  | "silence"
  | "restart"
  | { error: string }
  | { delay: Duration }
  | { throttle: string }
  | { action: { do: string; [field: string]: unknown } };

/** Which requests a fault hits. In names, `*` is a wildcard. */
export interface FaultOptions {
  api?: string | string[];
  topic?: string;
  partition?: number;
  node?: number;
  client?: string;
  group?: string;
  transactional_id?: string;
  /** Only a Produce that was stored or a Fetch that returns records; needs `when: "after"`. */
  records?: boolean;
  /** Only a Produce with these acks. */
  acks?: "all" | 0 | 1;
  /** Before (the default) or after the broker processes the request. */
  when?: "before" | "after";
  /** The first matching request to hit, counted per client. */
  nth?: number;
  /** The number of requests to hit per client; 0 means all. */
  times?: number;
  /** The probability that each of them is hit. */
  chance?: number;
  /** The most hits over all clients. */
  total?: number;
  /** From its first hit, the fault hits every matching request for this long. */
  for?: Duration;
  /** A sentence for the report. */
  note?: string;
}

/** An installed fault. */
export interface Fault {
  readonly url: string;
  /** How often it has hit; waits up to `wait` for the first hit. */
  hits(wait?: Duration): Promise<number>;
  /** Removes the fault. */
  end(): Promise<void>;
}

/** A key, value or header value. Stored data is read as a string if it is UTF-8. */
export type Data = string | Uint8Array | null;

export interface NewRecord {
  key?: Data;
  value?: Data;
  partition?: number;
  headers?: Record<string, Data>;
}

export interface StoredRecord extends Required<NewRecord> {
  offset: number;
  timestamp: number;
}

export interface Node {
  id: number;
  bootstrap: string;
  /** The address of each listener, by its name. */
  listeners: Record<string, string>;
  running: boolean;
}

/** A JSON object from the server. */
export type Details = Record<string, unknown>;

/** A likely mistake of the application, with the fields of a finding. */
export interface Bug extends Details {
  kind:
    | "committed_unprocessed"
    | "no_idempotence"
    | "write_not_retried"
    | "read_uncommitted"
    | "processed_twice"
    | "reset_to_latest"
    | "client_quiet";
  text: string;
  remedy: string;
}

export interface Report {
  bugs: Bug[];
  stored_twice: Details[];
  delivered_twice: Details[];
  committed_undelivered: Details[];
  rejected_commits: Details[];
  open_transactions: Details[];
  faults: Details[];
  unfired_faults: Details[];
  /** The same for people. */
  text: string;
}

/** A broker or cluster for one test. */
export class Broker {
  private constructor();
  /** Starts a broker, which lasts until `end()` or the end of this process. */
  static start(...topicsAndOptions: BrokerArguments): Promise<Broker>;

  /** Its URL in the control API. */
  readonly url: string;
  /** The addresses of all nodes, separated by commas. */
  readonly bootstrap: string;
  /** The same as a list, for KafkaJS. */
  readonly brokers: string[];
  /** The URL of its console, if it has one. */
  readonly console: string | undefined;

  /** The nodes as they are now. */
  nodes(): Promise<Node[]>;
  /** Installs a fault. */
  fault(effect: Effect, options?: FaultOptions): Promise<Fault>;
  /** Performs any action, and returns the server's account of it. */
  act(action: string, fields?: Details): Promise<Details>;
  /** Shuts a node down in an orderly way. */
  stop(node: number, options?: { for?: Duration }): Promise<Details>;
  /** Starts a node that is down. */
  start(node: number): Promise<Details>;
  /** Cuts the power of a node, or of all. Without `for`, it restarts at once. */
  crash(node?: number, options?: { for?: Duration }): Promise<Details>;
  /** Cuts a node off from its peers, or cuts the link between two. Clients still reach them. */
  cut(nodes: number | [number, number], options?: { for?: Duration }): Promise<Details>;
  /** Restores the links of a node, the link between two, or all. */
  heal(nodes?: number | [number, number]): Promise<Details>;
  /** Moves a partition's leadership to another replica. */
  moveLeader(topic: string, partition: number, options?: { to?: number }): Promise<Details>;
  /** Moves the coordinator of a group or of a transactional ID to another node. */
  moveCoordinator(
    options: ({ group: string } | { transactional_id: string }) & { to?: number },
  ): Promise<Details>;
  /** Removes all faults, repairs the cluster and waits until every partition has a leader. */
  calm(): Promise<Details>;

  /** Stores values or records, untouched by faults. */
  produce(topic: string, ...records: (Data | NewRecord)[]): Promise<void>;
  /** All records of a topic, untouched by faults; by default only committed ones. */
  records(
    topic: string,
    options?: { isolation?: "read_committed" | "read_uncommitted" },
  ): Promise<StoredRecord[]>;
  /**
   * Waits until the group has committed all records of `topics`, by default of those that it has
   * subscribed to or committed. Rejects with the lag after `timeout` milliseconds (30 000).
   */
  waitForGroup(group: string, options?: { topics?: string[]; timeout?: number }): Promise<void>;

  /**
   * Lets `restart` faults hit the client IDs that match `client` (by default all). The callback
   * must kill the application and start it again.
   */
  onRestart(callback: () => unknown, options?: { client?: string }): Promise<void>;
  /** Waits for running restart callbacks and prevents further calls. Rejects if one failed. */
  endRestarts(): Promise<void>;

  /** The request log after line `after`. */
  log(after?: number): Promise<Details[]>;
  /** Duplicates, lost records and the faults that fired. */
  report(): Promise<Report>;
  /** The request log as a self-contained HTML page. */
  timeline(): Promise<string>;
  /** Returns the broker to its initial state, without restart callbacks. */
  reset(): Promise<void>;
  /** Deletes the broker. Rejects if a restart callback has failed. */
  end(): Promise<void>;
}

/** Starts brokers that last until the end of one run of a test. */
export interface Sordini {
  (...topicsAndOptions: BrokerArguments): Promise<Broker>;
  /**
   * Calls `cleanup` at the end of the run, when no restart callback can run any more and the
   * brokers still exist. The last one registered runs first.
   */
  after(cleanup: () => unknown): void;
}

/**
 * Without `seeds`, `seed` and `faults`, the test runs once with only its own faults. The variables
 * `SORDINI_SEEDS`, `SORDINI_SEED` and `SORDINI_FAULTS` replace all three.
 */
export interface ExploreOptions {
  /** Runs the test with the faults of this many seeds. */
  seeds?: number;
  /** Runs it with the faults of this seed; with `seeds`, the first seed. */
  seed?: number;
  /** Runs it once with the faults in this file. */
  faults?: string;
  /** Whether a failing schedule is shrunk; by default it is. */
  shrink?: boolean;
  /** Goes on through all seeds, and lists each distinct failure; or `SORDINI_KEEP_GOING=1`. */
  keepGoing?: boolean;
  /** Draws only faults that clients retry; or `SORDINI_TRANSIENT_ONLY=1`. */
  transientOnly?: boolean;
  /** Names the test in messages and files; by default, the file and line of the call. */
  name?: string;
  /** Where a failure saves its files; by default `SORDINI_OUTPUT`, or "sordini-failures". */
  output?: string;
  /** Called between runs with text such as "seed 3 of 50". By default, stderr gets some lines. */
  progress?: (text: string) => void;
}

/**
 * Runs a test, under exploration repeatedly. If it fails, rejects with an error that has the
 * report in its message and the test's own error in `cause`.
 */
export function explore(
  options: ExploreOptions,
  test: (sordini: Sordini) => unknown,
): Promise<{ runs: number }>;

/** The path of the `sordini` program: `SORDINI_BINARY`, or else the one in this package. */
export function binary(): string;

/** The server rejected a request; the message says why. */
export class Refused extends Error {
  /** The HTTP status. */
  readonly status: number;
}

/** A restart callback threw the error in `cause`, or did not finish. */
export class RestartFailed extends Error {}
