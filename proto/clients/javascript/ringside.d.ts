import type {IncomingMessage, ServerResponse} from "node:http";

export interface SendOptions {
  /** Replaces the message with this name and receiver, and lets `cancel` find it. */
  name?: string;
  /** "30s", or a time of RFC 3339. */
  delay?: string;
  /** A period: "24h". */
  every?: string;
  /** Five fields and an optional zone: "0 2 * * * Europe/Berlin". */
  cron?: string;
  /** The time limit of each attempt: "10m". */
  timeout?: string;
  maxAttempts?: number;
  /** A path of the sender, which gets a message if this one dies. */
  onDead?: string;
  /** The queue that the job waits in: "export:acme". The default is the first segment of the path. */
  queue?: string;
  /** Drops the job if it hasn't started this long after it was due ("10m"), or by this time of RFC 3339. */
  deadline?: string;
}

/** They apply only if the append creates the stream. */
export interface StreamOptions {
  /** Deletes the stream after this long without a read or an append, such as "1h". */
  ttl?: string;
  /** A time of RFC 3339. */
  expiresAt?: string;
  /** "1MiB", "7d" or "1MiB, 7d". */
  retention?: string;
}

/** Selects items by name. The conditions combine, and names are compared by their UTF-8 bytes. */
export interface ItemRange {
  prefix?: string;
  /** Inclusive. */
  start?: string;
  /** Exclusive. It can't be empty, or come before `start`. */
  end?: string;
}

export interface ListOptions extends ItemRange {
  /** Continues after this name, in the direction of reading. Pass the last name of the previous page. */
  after?: string | null;
  /** The most items to return. Without it, you get all of them. */
  limit?: number;
  /** Reads from the last name to the first. `start` and `end` keep their meaning. */
  reverse?: boolean;
}

/** Reads a key's items. JSON comes back decoded, bytes as a Buffer, and an item stored with a `text/*` type as a string. */
export interface ReadonlyItems<Item = any> {
  /** `undefined` if there's no such item. */
  get<T = Item>(name: string): Promise<T | undefined>;
  /** The items that exist, in the order of `names`. */
  getMany<T = Item>(names: Iterable<string>): Promise<Map<string, T>>;
  /** Pairs of a name and a value, in name order. */
  list<T = Item>(options?: ListOptions): Promise<Array<[name: string, value: T]>>;
  /** Like `list`, but doesn't transfer the values. */
  names(options?: ListOptions): Promise<string[]>;
  /** Takes time in proportion to the result. */
  count(range?: ItemRange): Promise<number>;
}

/**
 * The items of the turn's own key. Changes are committed with the turn, and the turn's later reads see them.
 * A turn can make 10,000 changes of 16 MiB in total. A change that is invalid or beyond a limit throws, and has no effect.
 */
export interface Items<Item = any> extends ReadonlyItems<Item> {
  /** `name` has 1 to 1024 bytes and no NUL. An ArrayBuffer or a view is stored as bytes, and anything else as JSON, up to 1 MiB. */
  put(name: string, value: Item): void;
  /** A missing item is no error. */
  delete(name: string): void;
  /** Needs a condition that isn't empty, so that a prefix which is empty by accident can't delete everything. One that is undefined throws. */
  deleteRange(range: ItemRange): void;
  /** Deletes all of the key's items. */
  deleteAll(): void;
}

export interface CallOptions {
  /** POST by default. */
  method?: string;
  headers?: Record<string, string> | Iterable<readonly [string, string]>;
  /** The time limit of each attempt: "5s". */
  timeout?: string;
  /** Lets the library retry a call that may already have run. `true` generates a key for this call. ringside stores the response. */
  idempotencyKey?: string | boolean;
}

/** Consecutive entries of a stream, oldest first. */
export interface StreamPage<Entry = any> {
  /** Empty at the beginning of the stream. */
  entries: Entry[];
  /** The offset of the first entry. Pass it as `before` to get the next older page. */
  start: string;
  /** The offset after the last entry. Pass it to `follow` to continue from there. */
  end: string;
}

/** What a test can tell `new Turn` about the request. */
export interface TestRequest<Item = any> extends Partial<Pick<Turn, "sender" | "messageId" | "attempt" | "scheduledAt" | "socket" | "event" | "attachment" | "closeCode" | "steps">> {
  /** The key's items at the start: an object, or pairs such as the result of `items.list()`. */
  items?: Record<string, Item> | Iterable<readonly [string, Item]>;
}

/**
 * What one request reads and changes. A change after the head of the response throws, or is logged if it is in place.
 * Either one fails a job, an alarm or a socket event.
 */
export class Turn<Value = any, Item = any> {
  /** Makes a turn for a test. It needs no daemon. */
  constructor(key: string, value?: Value, request?: TestRequest<Item>);
  /** Empty in a request without a key. */
  readonly key: string;
  /** The key whose turn has sent this message, or empty. */
  readonly sender: string;
  /** Empty unless the request is a message. */
  readonly messageId: string;
  /** From 1 in a message, otherwise 0. */
  readonly attempt: number;
  /** In a job, the time that it was scheduled for, which is the same in every attempt. */
  readonly scheduledAt: Date | undefined;
  /**
   * Up to 1 MiB as JSON. Assign it, or change it in place. `undefined`: the key has no value.
   * Integers beyond 2^53 are BigInts. Anything that JSON would alter, such as a Set, a Date or NaN, fails the turn.
   */
  value: Value | undefined;
  /** The key's ordered collection, for data that outgrows the value. In a test, it's kept in memory. */
  readonly items: Items<Item>;
  /** The lifetime of the value: "30m". Set it with each change. Assigning a mistyped `ttl`, `alarm` or `socketTtl` throws a TypeError. */
  ttl: string;
  /** "30s", a time of RFC 3339, or "off". Empty keeps the alarm as it is. */
  alarm: string;
  /** The buffered effects, as in Ringside-Effects, except for changes to items. In a test, that's all of them. */
  readonly effects: ReadonlyArray<Record<string, unknown>>;
  /** The argument of `follow`. */
  readonly followed: string | undefined;
  /** The position that was passed to `follow`, if any. */
  readonly followedFrom: {offset?: string; last?: number} | undefined;
  /** Only in tests, by "KEY/NAME": what `read`, `readPage` and `appendLive` use. */
  streams: Record<string, unknown[]>;
  /** The event of a socket. Empty in other requests. */
  readonly event: "" | "open" | "message" | "close" | "resume";
  /** The id of that socket. Empty in "resume". */
  readonly socket: string;
  /** That socket's own value: up to 1 KiB as JSON, which "open" and "message" can change. `undefined`: it has none. */
  attachment: any;
  /** In "open" and "message": closes that socket after this time, such as "15m", unless a later message sets it again. */
  socketTtl: string;
  /** The code in "close", otherwise 0. */
  readonly closeCode: number;
  /** Only in tests: what `sockets` returns. */
  presence: Record<string, unknown>;
  /** Only in tests, by key: what `get` returns. */
  otherValues: Record<string, unknown>;
  /** Only in tests, by key and then by name: what `itemsOf` reads. */
  otherItems: Record<string, Record<string, unknown>>;
  /** Only in tests: responds to `call`. Throw a RingsideError to simulate a failure. */
  onCall: ((key: string, path: string, body: any, options: CallOptions & {method: string}) => unknown) | undefined;
  /** Only in tests: what `broadcastLive` and `emitLive` have sent, as effects with a `key`. */
  readonly liveEffects: ReadonlyArray<Record<string, unknown>>;
  /** Only in tests: the recorded result of each step. Pass it to another Turn to simulate a retry. */
  steps: Record<string, unknown>;

  /** The items of any key. Those of another key are read outside this turn, so two reads may see different commits. */
  itemsOf<Other = any>(key: string): ReadonlyItems<Other>;
  /** The stored value of another key, or `undefined` if it has none. The turn's own key gives `value`. */
  get<Other = any>(key: string): Promise<Other | undefined>;
  /**
   * Sends a request to another key, and returns its decoded JSON response, or `undefined` if that's empty. It isn't rolled back with
   * this turn. `path` is percent-encoded, and `body` becomes JSON. Rejects with a RingsideError unless the status is 2xx.
   * ringside's transient errors are retried for up to 10 seconds if the request wasn't executed, is a read, or has an idempotency key.
   */
  call<Result = any>(key: string, path: string, body?: unknown, options?: CallOptions): Promise<Result>;
  /**
   * Only in a job. Returns the result that an earlier attempt recorded under `name`, or else runs the function and records its result
   * at once: up to 1 MiB of JSON, with `null` for `undefined`. A step that is interrupted runs again, with the same idempotency key.
   * `name` has 1 to 256 bytes, and can be used once per attempt, unless its step has failed.
   * Don't change the turn in the function, because a retry skips it.
   */
  step<Result>(name: string, run: (idempotencyKey: string) => Result | Promise<Result>): Promise<Result>;
  /**
   * Sends a message if the turn is stored. `path` is percent-encoded, and `body` becomes JSON.
   * Await the result to catch a RingsideError for a mistyped option, such as `cron`. If you don't, that error fails the turn.
   */
  send(key: string, path: string, body?: unknown, options?: SendOptions): Promise<void>;
  /** Cancels this key's messages with that name or id, and aborts their delivery. With `ifExists: false`, a missing one fails the turn. */
  cancel(name: string, options?: {receiver?: string; ifExists?: boolean}): void;
  /** Appends to a JSON stream of this key if the turn is stored. An array is several entries. Reports mistyped options like `send`. */
  append(stream: string, data: unknown, options?: StreamOptions): Promise<void>;
  /** Ends a stream of this key if the turn is stored. */
  close(stream: string): void;
  /**
   * Lets ringside serve a stream of this key to a socket that is opening, or in place of the body of a 200 or 204 response to a GET.
   * The client starts at `offset` (which can be "now") or with the `last` entries, unless it's resuming from a position of its own.
   */
  follow(stream: string, options?: {offset?: string; last?: undefined} | {last?: number; offset?: undefined}): void;
  /**
   * Sends to all sockets of this key, or all but one, if the turn is stored.
   * A string is text, an ArrayBuffer or a view such as a Buffer is binary, and the rest becomes JSON.
   * `event` makes it a server-sent event with that name, for an EventSource.
   */
  broadcast(data: unknown, options?: {except?: string; event?: string}): void;
  /** Like `broadcast`, but to one socket. One that is gone is no error. */
  emit(socket: string, data: unknown, options?: {event?: string}): void;
  /** Like `broadcast`, but sends at once, to the sockets of any key. It isn't rolled back. Rejects with TurnAborted if the turn was aborted. */
  broadcastLive(data: unknown, options?: {key?: string; except?: string; event?: string}): Promise<void>;
  /** Like `broadcastLive`, but to one socket. One that is gone is no error. */
  emitLive(socket: string, data: unknown, options?: {key?: string; event?: string}): Promise<void>;
  /**
   * Closes a socket of this key if the turn is stored, by default with 1000. An app's own codes are 4000 to 4999.
   * `reason` has up to 123 bytes. Throws for a bad code or reason.
   */
  disconnect(socket: string, code?: number, reason?: string): void;
  /** Like `disconnect`, but closes all sockets of this key, or all but one. */
  disconnectAll(code?: number, reason?: string, options?: {except?: string}): void;
  /** The stored attachments of this key's sockets, by id. A socket is not listed in its own "open" and "close". */
  sockets<Attachment = any>(): Promise<Record<string, Attachment | null>>;
  /** Appends at once, to a stream of any key. Rejects with TurnAborted once the turn has ended. */
  appendLive(stream: string, data: unknown, options?: StreamOptions & {key?: string}): Promise<void>;
  /** The stored entries of a JSON stream of any key: all, or the last ones. A missing stream is empty. */
  read<Entry = any>(stream: string, options?: {key?: string; last?: number}): Promise<Entry[]>;
  /** Pages backwards through a JSON stream of any key: the `last` entries before an offset, by default before the end. */
  readPage<Entry = any>(stream: string, options: {last: number; before?: string; key?: string}): Promise<StreamPage<Entry>>;
}

/** ringside has refused a call, or the key that `call` addressed has responded with an error. */
export class RingsideError extends Error {
  constructor(status: number, code: string, text: string);
  /** The HTTP status. */
  readonly apiStatus: number;
  /** One of the codes in config/guide/reference/errors.md, or empty if the response came from your app. */
  readonly code: string;
  /** What went wrong, in words. */
  readonly detail: string;
  /** The response body: decoded if it's JSON, and otherwise as text. */
  readonly body: any;
}

/** The turn was cancelled, has timed out or has ended. The handler should stop. */
export class TurnAborted extends RingsideError {}

/** Stores a message outside any turn. Waits up to 10 seconds for a ringside that is starting. */
export function send(key: string, path: string, body?: unknown, options?: SendOptions): Promise<void>;

/** Limits this process's cache of the values that are too large for a header. The default is 32 MiB, and 0 turns the cache off. */
export function setValueCacheBytes(bytes: number): void;

/** Middleware for Express that sets `request.turn`. */
export function middleware(): (request: IncomingMessage, response: ServerResponse, next: (error?: unknown) => void) => void;

/** Makes a listener for `http.createServer`. An error of the handler is logged, and gives 500. */
export function listener<Value = any>(
  handler: (request: IncomingMessage, response: ServerResponse, turn: Turn<Value>) => unknown,
): (request: IncomingMessage, response: ServerResponse) => Promise<void>;

/** Makes a handler of the Fetch API. The server's further arguments follow the turn. Errors reach the server. */
export function fetchHandler<Value = any, Rest extends unknown[] = unknown[]>(
  handler: (request: Request, turn: Turn<Value>, ...rest: Rest) => Response | Promise<Response>,
): (request: Request, ...rest: Rest) => Promise<Response>;

declare global {
  namespace Express {
    interface Request {
      turn: Turn;
    }
  }
}
