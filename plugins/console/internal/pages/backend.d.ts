// The documents of the console's own API, which package backend defines. Bytes are base64.

import type { Connection, Consumer, Endpoints, Peer, Plugin, Stream, Transfer } from "./documents.js";

/** The document of each path. */
export interface Paths {
  session: SessionDocument;
  object: StoredObject;
  "cluster/servers": List<ListedServer> & {
    online: number;
    connections: number;
    meta_leader?: string;
    has_meta: boolean;
  };
  "cluster/health": ClusterHealth;
  "cluster/findings": List<Finding>;
  /** data is the document of the endpoint that was asked for. */
  "cluster/each": { names: string[]; reports: { server: string; offline?: boolean; data?: any; error?: string }[] };
  "cluster/streamz": MergedPage & { streams?: Stream[] };
  "cluster/stream": DirectoryEntry;
  "cluster/consumers": MergedPage & { consumers?: Consumer[] };
  "cluster/transfers": Endpoints["transferz"];
  "cluster/connection": ClusterConnection;
  "cluster/streams": List<DirectoryEntry>;
  "cluster/connections": List<ClusterConnection>;
  transforms: List<TransformRow>;
  transform: { deployment?: Deployment; servers: TransformOnServer[]; warnings?: string[] };
  quarantine: List<Message & { server: string; account?: string; on: string; reason: string }>;
  streams: List<StreamRow>;
  stream: StreamInfo;
  transfers: List<Transfer>;
  message: Message;
  consumers: List<ConsumerInfo>;
  consumer: ConsumerInfo;
  messages: Scan<Message>;
  unacked: Scan<Unacked>;
  "dead-letters": Scan<DeadLetter>;
  keys: Scan<Message>;
  objects: Scan<StoredObject>;
  "mqtt/sessions": Scan<MQTTSession>;
  "mqtt/retained": Scan<Message & { topic: string }>;
}

/** The paths whose pages are found by sequence. */
export type ScanPath = { [P in keyof Paths]: Paths[P] extends Scan<unknown> ? P : never }[keyof Paths];

export interface List<R> {
  total: number;
  rows: R[];
  warnings?: string[];
}

export interface MergedPage {
  now: string;
  total: number;
  warnings?: string[];
  unlisted?: string[];
}

export interface Scan<R> {
  rows: R[];
  next?: number;
  examined: number;
  unreadable?: string;
  filter_failures?: number;
  filter_failure?: string;
}

export interface Identity {
  user: string;
  user_name?: string;
  account: string;
  account_name?: string;
  system: boolean;
  tenant: boolean;
}

export interface SessionDocument {
  login: boolean;
  standalone?: boolean;
  server?: string;
  refusal?: string;
  identity?: Identity;
  domain?: string;
  csrf_token?: string;
  expires?: string;
}

/** The body of an action. */
export interface Action {
  subject?: string;
  stream?: string;
  consumer?: string;
  bucket?: string;
  key?: string;
  transform?: string;
  owner?: string;
  server_id?: string;
  cid?: number;
  seq?: number;
  keep?: number;
  version?: number;
  until?: string;
  headers?: [string, string][];
  payload?: string;
  despite_mask?: boolean;
}

export interface Message {
  seq?: number;
  time: string;
  subject: string;
  reply?: string;
  headers?: [string, string][];
  payload?: string;
  size: number;
  cut?: boolean;
  may_be_masked?: boolean;
}

export interface FollowEvent {
  subscribed?: boolean;
  gap?: boolean;
  message?: Message;
  error?: string;
}

export interface ClusterHealth {
  status: "healthy" | "unhealthy" | "unknown" | "responding";
  online: number;
  problems?: string[];
  unchecked?: string[];
  warnings?: string[];
}

export interface Finding {
  name: string;
  server?: string;
  state: "serving" | "healing" | "waiting";
  summary?: string;
  advice?: string;
  may_pass?: boolean;
  /** It serves, but is about to fail, or fails for some clients. */
  warning?: boolean;
  offer?: string;
}

/** What one server has done with a traced message. */
export interface TraceEvent {
  server: { name: string; cluster?: string };
  hop: string;
  events: TraceStep[];
}

/** Package msgtrace defines it. A transform is of the type "eg". */
export interface TraceStep {
  type: "in" | "sm" | "se" | "si" | "js" | "eg";
  kind?: number;
  cid?: number;
  name?: string;
  acc?: string;
  subj?: string;
  from?: string;
  to?: string;
  hop?: string;
  sub?: string;
  queue?: string;
  stream?: string;
  subject?: string;
  nointerest?: boolean;
  transform?: string;
  on?: string;
  verdict?: string;
  error?: string;
  duplicate?: number;
  publications?: number;
  published_on?: string[];
  /** The page sets it if the step's subject is not that of a mapping alone. */
  final?: boolean;
}

export interface Server {
  server: {
    name: string;
    id?: string;
    cluster?: string;
    domain?: string;
    ver?: string;
    tags?: string[];
    time?: string;
  };
  statsz?: {
    start: string;
    mem: number;
    cpu: number;
    connections: number;
    slow_consumers: number;
    sent_to_clients: { msgs: number };
    received_from_clients: { msgs: number };
    jetstream: { stats?: { memory: number; storage: number }; meta: { leader?: string } };
  };
}

/** It has the version only if the parameter "versions" is "true". */
export interface ListedServer extends Server {
  version?: string;
}

export interface ClusterConnection extends Connection {
  server: string;
  server_id: string;
  now: string;
}

export interface UpstreamInfo {
  name: string;
  external?: { api: string };
  lag: number;
  active: number;
}

export interface StreamInfo {
  config: {
    name: string;
    description?: string;
    subjects?: string[];
    storage: string;
    retention: string;
    max_msgs: number;
    max_bytes: number;
    max_msgs_per_subject: number;
    mirror?: { name: string };
  };
  state: {
    messages: number;
    bytes: number;
    first_seq: number;
    last_seq: number;
    last_ts: string;
    num_subjects?: number;
    consumer_count: number;
  };
  cluster?: { leader?: string; replicas?: Peer[] };
  mirror?: UpstreamInfo;
  sources?: UpstreamInfo[];
  ts?: string;
}

export interface StreamRow {
  name: string;
  info?: StreamInfo;
  error?: string;
  keys?: number;
}

export interface DirectoryEntry {
  account: string;
  name: string;
  servers: string[];
  offline_servers?: string[];
  store?: string;
  driver?: string;
  info?: StreamInfo;
  offline?: string;
  max_pending?: number;
}

export interface ConsumerInfo {
  stream_name: string;
  name: string;
  config: {
    durable_name?: string;
    deliver_subject?: string;
    filter_subject?: string;
    filter_subjects?: string[];
    ack_policy: string;
    ack_wait?: number;
    max_deliver?: number;
    max_ack_pending?: number;
    pause_until?: string;
    metadata?: Record<string, string | undefined>;
  };
  delivered: { stream_seq: number; last_active?: string };
  ack_floor: { stream_seq: number };
  num_ack_pending: number;
  num_redelivered: number;
  num_waiting: number;
  num_pending: number;
  paused?: boolean;
  cluster?: { leader?: string };
}

export interface Unacked {
  stream_seq: number;
  deliveries: number;
  last_delivery: string;
  state: string;
  blocks?: number;
  message?: Message;
}

export interface DeadLetter extends Message {
  stream: string;
  original_subject: string;
  original_seq: string;
  deliveries: string;
  reason: string;
  sent_again?: string;
}

export interface StoredObject {
  seq: number;
  time: string;
  name: string;
  description?: string;
  size: number;
  link?: { bucket: string; name?: string };
}

export interface MQTTSession {
  seq: number;
  time: string;
  client_id: string;
  clean: boolean;
  expiry?: number;
  disconnected?: string;
  filters: { filter: string; qos: number }[];
  more_filters?: boolean;
}

export interface Version {
  version: number;
  replaces?: number;
  kind: string;
  driver?: string;
  digest?: string;
  source?: string;
  module_version?: string;
  signed?: boolean;
  options: Record<string, unknown>;
}

export interface Change {
  action: string;
  time: string;
  user?: string;
  account?: string;
  server: string;
  reason?: string;
  deployed?: Version;
}

export interface Deployment {
  name: string;
  owner?: string;
  current?: Version;
  history?: Change[];
}

export interface Counts {
  quarantined: number;
  verdicts: Record<string, number | undefined>;
  recent?: { messages: number; refused: number };
  rejection?: { time: string; reason: string };
}

export interface TransformRow {
  name: string;
  owner?: string;
  driver?: string;
  current?: Version;
  counts?: Counts;
  servers?: TransformOnServer[];
}

export interface TransformOnServer {
  server: string;
  now?: string;
  plugin?: Plugin & { deployed?: number; counts?: { version_failures: number } };
  use?: { hooks?: string[] | null; subjects?: string[] | null; position: number; call_time: number };
  counts?: Counts;
  error?: string;
}
