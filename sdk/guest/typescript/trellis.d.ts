// Type declarations for Trellis scripts; see docs/guides/transforms/scripts.md and docs/plugins/auth.md.

declare module "trellis" {
  /** The default export of a transform. It is called once for each message. */
  export type Transform<Config = any> = (msg: Message, ctx: Context<Config>) => Result | Promise<Result>;

  /** undefined keeps the message, null drops it, an object replaces it, and an array splits it. */
  export type Result = undefined | void | null | Replacement | Message | (Replacement | Message)[];

  /** A message. It can be read only during the call. Changes to it take effect if the script returns it. */
  export interface Message {
    subject: string;
    /** The reply subject, or "". */
    reply: string;
    headers: Headers;
    data: Uint8Array;
    /** The payload, decoded as UTF-8. If it is not UTF-8, replacing the payload then fails the message. */
    text(): string;
    /** The payload, parsed as JSON, or a SyntaxError. Numbers keep their digits, and BigInt(number) is exact. */
    json<T = any>(): T;
  }

  /** Each header is a property: a string, or an array of strings if it is repeated. Methods ignore letter case. */
  export interface Headers {
    [name: string]: any;
    /** The first value. */
    get(name: string): string | undefined;
    values(name: string): string[];
    has(name: string): boolean;
    set(name: string, value: string): void;
    append(name: string, value: string): void;
    delete(name: string): void;
  }

  /** The parts that change, none of them undefined. At most one of json, text and data may be given. */
  export interface Replacement {
    subject?: string;
    reply?: string;
    /** Replaces all headers. To add one, write { ...msg.headers, Name: "value" }. */
    headers?: Record<string, string | number | boolean | string[] | undefined> | null;
    json?: unknown;
    text?: string;
    data?: Uint8Array | ArrayBuffer;
  }

  /** Stored or received bytes. */
  export interface Value {
    data: Uint8Array;
    text(): string;
    json<T = any>(): T;
  }

  /** The client that published a message. All members are empty where the server does not know it. */
  export interface Publisher {
    user: string;
    account: string;
    tags: string[];
    /** The IP address. */
    address: string;
    /** The ID that an MQTT client has chosen for itself. */
    client_id: string;
  }

  export type Log = (...values: unknown[]) => void;

  export interface Context<Config = any> {
    /** The transform's config block. */
    readonly config: Config;
    readonly publisher: Publisher;
    readonly hook: "publish" | "import" | "export" | "deliver" | "ingest";
    /** The message's account; on deliver, the subscriber's. */
    readonly account: string;
    /** The connection type, such as "STANDARD" or "MQTT". */
    readonly connection: string;
    /** The receiving user, on deliver. */
    readonly subscriber: string;
    /** Rejects the message, whatever the script then returns. The publisher gets the reason. */
    reject(reason: string): undefined;
    log: Log & { debug: Log; info: Log; warn: Log; error: Log };
    /** Milliseconds since 1970. Without the grant "clock", time stands still during a call. */
    now(): number;
    /** A key-value bucket of the message's account. It needs the grant "kv". */
    kv(bucket: string): { get(key: string): Value | undefined };
    /** Adds to a counter, and returns its value. A new counter ends after ttl ms. It needs the grant "counters". */
    increment(key: string, delta?: number, ttl?: number): number;
    /** Sends a request and waits for the reply. An object is sent as JSON. It needs the grant "ask". */
    ask(subject: string, body?: unknown): Value;
    /**
     * Publishes a message after the call, unless that fails. An object is sent as JSON. qos and retain are for MQTT
     * subscribers. It needs the grant "publish".
     */
    publish(
      subject: string,
      body?: unknown,
      options?: { headers?: Replacement["headers"]; qos?: 0 | 1; retain?: boolean },
    ): void;
    /** Turns any name into one subject token that no other name gives: "ann.lee" becomes "ann%2Elee". */
    subjectToken(name: string): string;
    /** Turns any name into the token that MQTT clients see as one level of a topic, as {{client_id()}} does. */
    topicLevel(name: string): string;
    /** Turns any name into one token of a key that the stock clients accept: "AA:BB" becomes "AA=3ABB". */
    keyToken(name: string): string;
    /** The digest, in lower-case hexadecimal. */
    sha256(data: Bytes): string;
    /** The HMAC with SHA-256, in lower-case hexadecimal. */
    hmac(key: Bytes, data: Bytes): string;
    /** Adds to a counter in /metrics. It needs the grant "metrics". */
    count(name: string, n?: number): void;
    /**
     * Values that all instances on a server share, until the plugin is reloaded. An object is stored as JSON. It needs
     * the grant "state".
     */
    state: {
      get(key: string): Value | undefined;
      set(key: string, value: unknown): void;
      delete(key: string): void;
    };
  }

  /** The default export of an authenticator. Each call starts with the variables as the top level has left them. */
  export type Authenticator<Config = any> = (
    attempt: Attempt,
    ctx: AuthContext<Config>,
  ) => AuthResult | Promise<AuthResult>;

  /** An identity accepts, and undefined asks the next authenticator. Anything else, or an exception, refuses. */
  export type AuthResult = undefined | void | Identity;

  /** What a client has presented. Whatever it has not is "". */
  export interface Attempt {
    user: string;
    password: string;
    /** Over MQTT, the password. */
    token: string;
    /** The name that the client gives itself. */
    client: string;
    /** The IP address. */
    address: string;
    connection: "STANDARD" | "WEBSOCKET" | "MQTT" | "MQTT_WS" | "LEAFNODE" | "LEAFNODE_WS" | "IN_PROCESS" | "MODULE";
    /** The client ID of an MQTT client. */
    client_id: string;
    /** The names of the client's certificate, if the listener has verified one. */
    certificate?: { subject: string; common_name: string; dns: string[]; emails: string[]; uris: string[] };
    /** Whether a live connection is checked again. That is not another use of a one-time credential. */
    recheck: boolean;
  }

  /** A plain subject or list is an allow list. Deny wins over allow. */
  export type Permission = string | string[] | PermissionLists;

  export interface PermissionLists {
    allow?: string | string[];
    deny?: string | string[];
    /** MQTT topic filters, in which {{user()}} and {{client_id()}} stand for one level. */
    allow_topics?: string | string[];
    deny_topics?: string | string[];
    /** The subjects that an Authorizer decides when they are first used. */
    authorize?: string | string[];
  }

  /** The export "authorize". true permits, undefined asks the next entry, and anything else refuses. */
  export type Authorizer<Config = any> = (
    request: AuthorizeRequest,
    ctx: Omit<AuthContext<Config>, "announce">,
  ) => boolean | undefined | Promise<boolean | undefined>;

  /** Asks whether a user may use a subject. A text that does not apply is "". */
  export interface AuthorizeRequest {
    action: "publish" | "subscribe";
    subject: string;
    /** Whether the subject has the token * or >. */
    wildcard: boolean;
    queue: string;
    user: string;
    account: string;
    tags: string[];
    /** For an MQTT client, the subject as a topic or filter. */
    topic: string;
    client_id: string;
  }

  /** A member may be left out, but only display_name may be undefined, null or "". */
  export interface Identity {
    user: string;
    /** A further name for people to read. */
    display_name?: string | null;
    account?: string;
    /** The allowed subjects: none if the list is empty, and all if it is left out. */
    publish?: Permission;
    subscribe?: Permission;
    /** Permits replies to received requests: by default one, within "2m". Other subjects then need an allow list. */
    allow_responses?: boolean | { max?: number; expires?: string };
    /**
     * Rights to streams by name. "STREAM/CONSUMER" names one durable consumer, and "*" all streams. With streams, kv or
     * objects, a publish or subscribe that is left out allows nothing more.
     */
    streams?: Record<string, "read" | "consume">;
    /** Rights to key-value buckets by name. */
    kv?: Record<string, "read" | "write">;
    /** Rights to object stores by name. */
    objects?: Record<string, "read" | "write">;
    /** When the connection is closed. A number is in seconds since 1970. */
    expires?: Date | number;
    /** Labels for monitoring and for transforms. */
    tags?: string[];
    /** The most bytes of a message's headers and payload. -1 sets no limit. */
    max_payload?: number;
    /** The most subscriptions of a connection. 0 allows none, and -1 sets no limit. */
    max_subscriptions?: number;
  }

  export type Bytes = string | ArrayBuffer | ArrayBufferView;

  type SharedMember =
    | "config" | "log" | "now" | "count" | "state" | "increment"
    | "subjectToken" | "topicLevel" | "keyToken" | "sha256" | "hmac";

  export interface AuthContext<Config = any> extends Pick<Context<Config>, SharedMember> {
    /** Rejects the attempt, whatever the script then returns. Only the log gets the reason. */
    reject(reason?: string): undefined;
    /** The bucket "ACCOUNT/bucket". If a look-up fails, the client must try again. It needs the grant "kv". */
    kv(bucket: string): { get(key: string): Value | undefined };
    /** Sends a request to "ACCOUNT/subject". An object is sent as JSON. It needs the grant "ask". */
    ask(subject: string, body?: unknown): Value;
    /** Checks a password against a bcrypt, Argon2, scrypt or PBKDF2 hash. It throws if the hash is none of these. */
    verifyPassword(hash: string, password: string): boolean;
    /** Has this script's connections checked again after the login: all, or those of a user or an account. */
    announce(change?: { user?: string; account?: string }): void;
  }
}

declare const console: Record<"log" | "debug" | "info" | "warn" | "error", (...values: unknown[]) => void>;

/** It needs the grant "random". */
declare const crypto: {
  getRandomValues<T extends ArrayBufferView>(array: T): T;
  randomUUID(): string;
};

declare class TextEncoder {
  encode(text?: string): Uint8Array;
  encodeInto(text: string, into: Uint8Array): { read: number; written: number };
}

declare class TextDecoder {
  constructor(encoding?: "utf-8", options?: { fatal?: boolean; ignoreBOM?: boolean });
  decode(data?: ArrayBuffer | ArrayBufferView, options?: { stream?: boolean }): string;
}

declare function atob(base64: string): string;
declare function btoa(bytes: string): string;

/** An absolute URL. Only its searchParams can be changed. */
declare class URL {
  constructor(url: string);
  static canParse(url: string): boolean;
  readonly href: string;
  readonly origin: string;
  readonly protocol: string;
  readonly username: string;
  readonly password: string;
  readonly host: string;
  readonly hostname: string;
  readonly port: string;
  readonly pathname: string;
  readonly search: string;
  readonly searchParams: URLSearchParams;
  readonly hash: string;
}

declare class URLSearchParams {
  constructor(init?: string | Record<string, string> | Iterable<[string, string]>);
  readonly size: number;
  get(name: string): string | null;
  getAll(name: string): string[];
  has(name: string, value?: string): boolean;
  set(name: string, value: string): void;
  append(name: string, value: string): void;
  delete(name: string, value?: string): void;
  sort(): void;
  forEach(visit: (value: string, name: string) => void): void;
  keys(): IterableIterator<string>;
  values(): IterableIterator<string>;
  entries(): IterableIterator<[string, string]>;
  [Symbol.iterator](): IterableIterator<[string, string]>;
}
