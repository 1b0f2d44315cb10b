// Types that the script's JSDoc comments name. This file is for the type checker, and is not embedded.

/** The layout of a part of a Kafka message; see protocol.js. */
type Layout = number | string | Layout[] | { [field: string]: Layout };
/** A decoded part of a Kafka message. Its layout in protocol.js says which fields it has. */
type Decoded = any;
/** What `el` and `fill` take: elements, text, numbers, lists of these, and nothing. */
type Content = unknown;
/** The fields of an address or of a form. */
type Fields = Record<string, string>;

interface Partition {
  topic: string;
  index: number;
  /** Negative if it has none. */
  leader?: number;
  replicas?: number[];
  isr?: number[];
  /** These are undefined while they are not known. */
  start?: bigint;
  end?: bigint;
  size?: bigint;
  /** The start and the end of each range of offsets that the partition skips. */
  gaps?: [bigint, bigint][];
  /** The first offset at or after a time; negative if there is none. */
  atTime?: bigint;
}

interface Topic {
  name: string;
  error: number;
  internal: number;
  partitions: Partition[];
}

/** A row in the list of topics. */
interface ListedTopic extends Topic {
  /** The persistent queries that write to it, and how many topics they own. */
  writers?: Query[];
  folded?: number;
  /** For a topic that a query owns, the topic that this query writes to. */
  under?: string;
}

interface Cluster {
  cluster: string;
  brokers: { id: number; host: string; port: number; rack: string | null }[];
  topics: Topic[];
}

interface Member {
  id: string;
  instance: string | null;
  client: string;
  host: string;
  assigned: Partition[];
  /** Read only of a member of a streams group. */
  has: { active: Tasks[]; standby: Tasks[] };
}

interface Tasks {
  subtopology: string;
  partitions: number[];
}

/** A partition that a group reads, or has read. */
interface Progress extends Partition {
  /** Undefined if nothing is committed. */
  offset?: bigint;
  lag?: bigint;
  member?: Member;
  /** The coordinator could not tell the offset. */
  isUnknown?: boolean;
  /** How many members read it. */
  readers?: number;
  /** The lag of a share group as its coordinator counts it; negative if it is not known. */
  unfinished?: bigint;
  /** A share group's messages that wait, and when the first is due. Undefined without any. */
  waiting?: bigint;
  next?: bigint;
  /** Those that it keeps, and the first and last offsets of their first ranges. */
  kept?: bigint;
  keptOffsets?: bigint[];
}

interface Group {
  name: string;
  state: string;
  type: string;
  protocol: string;
  coordinator: number;
  error?: number;
  /** The topics with committed offsets. */
  topics: { name: string; partitions: Progress[] }[];
  /** Undefined if the coordinator did not describe the group. */
  members?: Member[];
  progress?: Progress[];
  lag?: bigint;
  lags?: Samples;
}

/** A key, a value or a part of a header: its full size, and its beginning in Base64. */
type Part = { size: string; data: string; decoded?: Decoding } | null;

/** What the schema registry made of a key or a value: JSON with its schema, or why there is none. */
type Decoding = { json?: string; id?: number; type?: string; reason?: string } | null;

interface Message extends Partition {
  offset: bigint;
  time: bigint;
  transaction: 'aborted' | 'pending' | null;
  key: Part;
  value: Part;
  headers: [Part, Part][];
  /** How many headers it has, if they are too many to be sent. Otherwise 0. */
  omittedHeaders: number;
  /** What to send to the schema registry. Null if no part names a schema, and once it is decoded. */
  framed: { key?: string } | null;
  /** The parts that name no schema. Empty without a schema registry. */
  plain: Side[];
  /** Set once the window has been taken off the key. Only a session has its end there. */
  window?: { start: bigint; end?: bigint };
}

/** What one step of a search found. */
interface Step {
  next: string;
  bytes: string;
  firstTime: string;
  messages: Message[];
  undecoded: string | null;
}

type Side = 'key' | 'value';
type TopicSchemas = { [side in Side]?: Schema | null };

/** A subject with its latest version. */
interface Subject {
  name: string;
  version: number;
  id: number;
  type: string;
  /** Null if the user may read the schema only because another one refers to it. */
  level: string | null;
}

/** One version of a subject. */
interface Schema extends Omit<Subject, 'name'> {
  subject: string;
  schema: string;
  references?: { name: string; subject: string; version: number }[];
  metadata?: object;
  ruleSet?: object;
  /** All that the user may read, oldest first. */
  versions: { version: number; id: number }[];
}

/** An entry of SHOW QUERIES. */
interface Query {
  id: string;
  queryString: string;
  sinkKafkaTopics: string[];
  state: string;
  /** ksqlDB's form does not have the members from here on. */
  phase?: string;
  error?: string | null;
  lag?: number | null;
  internalTopics?: string[];
}

/** An entry of SHOW CONNECTORS. */
interface Connector {
  name: string;
  type: string;
  className: string | null;
  state: string;
  workers: string[];
  warnings: string[];
  errors: string[];
  /** Kafka Connect does not report the members from here on. */
  records: number | null;
  setAside: number | null;
  retainedBytes: number | null;
}

/** An entry of SHOW STREAMS or SHOW TABLES. */
interface Source {
  type: string;
  name: string;
  topic: string;
  keyFormat: string;
  valueFormat: string;
  isWindowed: boolean;
}

interface Windowing {
  isSession: boolean;
  /** Its eight bytes would otherwise be shown as an integer. */
  isDouble: boolean;
}

/** A column of a query. Its type has no parameters. */
interface Column {
  name: string;
  type: string;
  /** Whether it says which group a push query's row is about. */
  isOfGroup?: boolean;
}

interface ResultRow {
  /** From 1. */
  number: number;
  /** Each is JSON text. */
  cells: string[];
  isDeleted: boolean;
  /** The characters of its line. */
  length: number;
}

interface Finding {
  severity: 'problem' | 'warning';
  label: string;
  subject: string;
  sentence: string;
  topics: string[];
}

/** An ACL, with Kafka's codes. The name is that of its resource. */
interface ACL {
  type: number;
  name: string;
  pattern: number;
  principal: string;
  host: string;
  operation: number;
  permission: number;
}

/** A user with SCRAM credentials. */
interface User {
  name: string;
  credentials: { mechanism: number; iterations: number }[];
}

/** Whom a quota applies to. A null name stands for the default. */
type QuotaEntity = { type: string; name: string | null }[];

interface Quota {
  name: string;
  entity: QuotaEntity;
  key: string;
  value: number;
}

/** One thing that a request has changed. What does not apply is missing. */
interface AuditChange {
  action: string;
  type: string;
  name?: string;
  topic?: string;
  partition?: number;
  key?: string;
  from?: string;
  to?: string;
  error?: string;
}

/** A record of the audit topic. */
interface AuditEvent {
  time: string;
  node: number;
  sequence: number;
  principal: string | null;
  address: string | null;
  clientId: string | null;
  request: string | null;
  outcome: string;
  count: number;
  changes: AuditChange[];
  via?: string;
  omitted?: number;
}
