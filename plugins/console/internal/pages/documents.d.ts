// The parts of the monitoring documents that the console reads. plugins/monitor defines them.
// Times are RFC 3339 strings, and durations are nanoseconds unless they are strings.

/** The document of each endpoint. */
export interface Endpoints {
  varz: Varz;
  healthz: Healthz;
  connz: Page & { connections: Connection[] | null };
  routez: { now: string; routes: Route[] };
  gatewayz: Gatewayz;
  leafz: Leafz;
  streamz: Page & { streams: Stream[] };
  consumerz: Page & { consumers: Consumer[] };
  transferz: Page & { transfers: Transfer[] };
  storez: { now: string; stores: Store[] };
  pluginz: { now: string; plugins: Plugin[]; authenticators: Authenticator[]; mismatches?: Mismatch[] };
  transformz: { now: string; transforms: Transform[] };
  "console/history": { server_id: string; samples: Sample[] };
  /** Only the system account has it. */
  buildz: { version: string };
}

/** A server's totals at one time. Package history defines it. */
export interface Sample extends Traffic {
  at: number;
  from_servers: number;
  to_servers: number;
  connections: number;
  cpu: number;
  mem: number;
  stored: number;
}

export interface Page {
  now: string;
  total: number;
}

export interface Traffic {
  in_msgs: number;
  out_msgs: number;
  in_bytes: number;
  out_bytes: number;
}

export interface Varz extends Traffic {
  server_id: string;
  server_name: string;
  version: string;
  git_commit?: string;
  go: string;
  host: string;
  port: number;
  start: string;
  now: string;
  uptime: string;
  config_load_time: string;
  cpu: number;
  cores: number;
  mem: number;
  connections: number;
  leafnodes: number;
  in_client_msgs: number;
  out_client_msgs: number;
  in_client_bytes: number;
  out_client_bytes: number;
  tags?: string[];
  max_connections: number;
  max_payload: number;
  max_pending: number;
  subscriptions: number;
  slow_consumers: number;
  slow_consumer_stats: { clients: number; routes: number; gateways: number; leafs: number };
  stalled_clients: number;
  tls_required?: boolean;
  cluster: { name?: string; cluster_port?: number };
  gateway: { name?: string; gateways?: { name: string }[] };
  leaf: { port?: number; remotes?: object[] };
  mqtt: { host?: string; port?: number };
  websocket: { host?: string; port?: number };
  jetstream: {
    config?: { max_memory: number; max_storage: number; store_dir?: string; domain?: string };
    stats?: { memory: number; storage: number };
    meta?: { leader?: string; cluster_size: number; replicas?: Peer[] };
    waiting?: string;
  };
}

export interface Healthz {
  status: string;
  error?: string;
  warnings?: { error: string }[];
  missing_stores?: { store: string }[];
  absent_plugins?: { name: string; reason: string }[];
}

export interface Connection extends Traffic {
  cid: number;
  kind?: string;
  type?: string;
  name?: string;
  mqtt_client?: string;
  ip: string;
  port: number;
  start: string;
  stop?: string;
  reason?: string;
  rtt: string;
  uptime: string;
  idle: string;
  pending_bytes: number;
  subscriptions: number;
  denied?: number;
  denied_operation?: string;
  denied_subject?: string;
  denied_time?: string;
  lang?: string;
  version?: string;
  tls_version?: string;
  tls_cipher_suite?: string;
  authorized_user?: string;
  account?: string;
  subscriptions_list_detail?: { subject: string; qgroup?: string; sid: string; msgs: number }[];
}

export interface Route extends Traffic {
  rid: number;
  remote_name: string;
  ip: string;
  rtt?: string;
  uptime: string;
  pending_size: number;
  subscriptions: number;
}

export interface Gatewayz {
  now: string;
  outbound_gateways: Record<string, { connection: Connection }>;
  inbound_gateways: Record<string, { connection: Connection }[]>;
}

export interface Leafz {
  now: string;
  leafnodes: number;
  leafs: Leaf[];
  remotes?: { remote: string; account: string; connected: boolean; error?: string }[];
}

export interface Leaf extends Traffic {
  id: number;
  name: string;
  is_spoke: boolean;
  account: string;
  ip: string;
  port: number;
  rtt?: string;
  subscriptions: number;
  websocket?: boolean;
}

export interface Peer {
  name: string;
  current: boolean;
  offline?: boolean;
  lag?: number;
  pending?: boolean;
}

export interface Upstream {
  name: string;
  api?: string;
  lag: number;
  active: number;
}

/** The figures are missing only if it comes from the directory, and no server has described the stream. */
export interface Stream {
  account: string;
  name: string;
  status: "ok" | "degraded" | "leaderless" | "silent" | "offline";
  subjects?: string[];
  storage?: string;
  store?: string;
  driver?: string;
  retention?: string;
  messages?: number;
  bytes?: number;
  max_msgs?: number;
  max_bytes?: number;
  first_seq?: number;
  last_seq?: number;
  num_subjects?: number;
  consumer_count?: number;
  max_pending?: number;
  /** The server that has described it. A source adds this. */
  seen_by?: string;
  /** Only the directory has these three. */
  servers?: string[];
  reason?: string;
  config?: object;
  leader?: string;
  follower?: boolean;
  replicas?: Peer[];
  mirror?: Upstream;
  sources?: Upstream[];
}

export interface Consumer {
  account: string;
  stream: string;
  name: string;
  durable: boolean;
  push: boolean;
  filter?: string;
  num_pending: number;
  num_ack_pending: number;
  num_redelivered: number;
  num_waiting: number;
  deliveries: number;
  ack_floor: number;
  last_delivery?: string;
  max_deliver?: number;
  max_ack_pending?: number;
  ack_wait?: number;
  dead_letter?: string;
  paused_until?: string;
}

export interface Store {
  name: string;
  driver?: string;
  class?: string;
  sealed: boolean;
  state: string;
  reason?: string;
  logs: number;
  move?: string;
  waiting_bytes: number;
  call_time?: number;
  batches: number;
  records: number;
  bytes: number;
  refused: number;
  refused_messages?: number;
  reopened: number;
  damaged: number;
}

export interface Plugin {
  name: string;
  driver: string;
  version?: string;
  runtime: string;
  location: string;
  sha256?: string;
  state: string;
  reason?: string;
  restarts: number;
  memory?: number;
}

export interface Mismatch {
  name: string;
  servers: { server: string; version?: string; sha256?: string; missing?: boolean }[];
}

export interface Authenticator {
  name: string;
  driver: string;
  asked: number;
  accepted: number;
  rejected: number;
  failures: number;
  call_time: number;
  failing?: boolean;
}

export interface Transform {
  name: string;
  driver: string;
  calls: number;
  messages: number;
  failures: number;
  quarantined: number;
  call_time: number;
  version_call_time?: number;
  hooks?: string[];
  subjects?: string[];
  verdicts: Record<string, number>;
}

export interface Transfer {
  kind: string;
  account: string;
  stream: string;
  name: string;
  backlog: number;
  missed?: number;
  waiting_since?: string;
  last_error?: string;
  stalled: boolean;
}
