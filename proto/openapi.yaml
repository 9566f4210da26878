# The local HTTP API of ringside: the contract. The daemon serves it as JSON at /openapi.json, and
# tests/unit/api/contract_test.cpp holds the daemon's real answers against it.
openapi: 3.0.3
info:
  title: ringside, the local API
  version: "1"
  license: {name: MIT}
  description: >-
    Every node serves the same API, and forwards a request for a key to the app on the node that owns that key. Unless
    an endpoint says otherwise, reads return what this node knows without asking other nodes. HEAD works wherever GET
    does.


    JSON fields use snake_case, times are RFC 3339, durations look like "1.5s", and hashes are hexadecimal strings.


    A key is 1 to 4096 arbitrary bytes. Percent-encode it in paths and queries ("%2F" is a slash in the key, and "+"
    is a plus), and send it as literal bytes in the Ringside-Key header. In JSON, a key that isn't valid UTF-8 is
    percent-encoded and has "key_encoding": "percent" next to it.


    If security.api_token_file lists tokens, send one in Authorization (Bearer) or Ringside-Token. The token never
    reaches an app. Reads need the role read, requests for apps and POST /v1/lookup need app, and anything that makes
    a change needs ops. Each role includes the ones before it. A missing or invalid token gets 401 unauthorized, and a
    token without the required role gets 403 forbidden.


    Some errors can occur on any path. An unsupported method gets 405 method_not_allowed, and an unknown path without
    a key gets 404 not_found. A Host that isn't one of this node's names gets 421 wrong_host, and a request from
    another site's web page gets 403 wrong_origin (see security.api_hosts and security.api_origins). Malformed HTTP
    gets 400, 413, 414, 417, 431, 501 or 505 with the code bad_request, and the connection is closed.
security:  # where security.api_token_file names tokens, one of these
  - {}
  - bearer: []
  - token: []
servers:
  - {url: "http://127.0.0.1:7600", description: the default listener; the same API is served on unix sockets}
tags:
  - {name: routing, description: Forward requests to apps}
  - {name: state, description: Read and change a key's state (state.store)}
  - {name: items, description: "A key's ordered collection of named items (state.store)"}
  - {name: messages, description: "Jobs, which are stored requests that ringside delivers to a key later (state.store)"}
  - {name: steps, description: "Results that a job records, so that a retry doesn't repeat finished work (state.store)"}
  - {name: streams, description: "A key's append-only logs, using the Durable Streams protocol (state.store)"}
  - {name: sockets, description: WebSockets and server-sent events that ringside keeps open for a key (state.store; proto/spec/forwarding.md describes their events)}
  - {name: ring, description: Find out which member owns a key}
  - {name: members, description: List and manage members}
  - {name: events, description: "Events, logs and statistics"}
  - {name: operation, description: "Health, metrics and this document"}

paths:
  /v1/route/{key}/{path}:
    parameters:
      - {$ref: "#/components/parameters/key_path"}
      - {$ref: "#/components/parameters/path"}
      - {$ref: "#/components/parameters/timeout"}
      - {$ref: "#/components/parameters/retry"}
      - {$ref: "#/components/parameters/idempotency_key"}
      - {$ref: "#/components/parameters/place"}
      - {$ref: "#/components/parameters/check"}
      - {$ref: "#/components/parameters/app"}
      - {$ref: "#/components/parameters/request_id"}
    get: &route
      tags: [routing]
      summary: Forward a request to the app of the key's owner
      description: >-
        The owner's app receives the request at {path}, with the same method, query, headers and body. {path} may
        contain slashes or be empty. A response without Ringside-Error comes from the app, whatever its status.


        ringside adds the headers Ringside-Key (percent-encoded), Ringside-Owner, Ringside-From and Ringside-Hops,
        plus Ringside-App-Token if security.app_token_file is set. Ringside-Owner-Since is when the owner got the key,
        as far as it knows, in milliseconds since 1970; you can use it for fencing, but it is not a lock.
        Ringside-Deadline is the RFC 3339 time until which ringside waits for the response headers. Ringside-Turn is
        none if the request runs without its key's turn, as a long poll does, and absent otherwise; a client can't set it.


        X-Request-Id and traceparent (W3C Trace Context) are passed on, and generated if they are missing (traceparent
        only if observability.traceparent is make). Via lists the nodes that the request passed through. On
        listen.ingress, ingress.forwarded controls X-Forwarded-For, -Host and -Proto.


        The app can return Ringside-Effects to change items, send messages, append to streams and write to sockets
        (config/guide/concepts/effects.md). If it responds to a GET or HEAD with 200 or 204 and Ringside-Stream: NAME,
        the client receives that stream, as if it had requested /v1/stream/{key}/{name}. NAME may be followed by
        `; offset=OFFSET` or `; last=N`, which applies if the request has no position of its own.
      responses: &route_responses
        default: {$ref: "#/components/responses/from_app"}
        "400": {$ref: "#/components/responses/problem"}
        "401": {$ref: "#/components/responses/problem"}
        "403": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "413": {$ref: "#/components/responses/problem"}
        "421": {$ref: "#/components/responses/problem_later"}
        "429": {$ref: "#/components/responses/problem_later"}
        "500": {$ref: "#/components/responses/problem"}
        "502": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
        "504": {$ref: "#/components/responses/problem"}
        "508": {$ref: "#/components/responses/problem"}
    post: &route_with_body
      tags: [routing]
      summary: Forward a request to the app of the key's owner
      requestBody: {$ref: "#/components/requestBodies/any"}
      responses: *route_responses
    put: *route_with_body
    patch: *route_with_body
    delete: *route_with_body
    options: *route
    head: *route
  /{path}:
    parameters:
      - {$ref: "#/components/parameters/path"}
      - {$ref: "#/components/parameters/key_header"}
      - {$ref: "#/components/parameters/timeout"}
      - {$ref: "#/components/parameters/retry"}
      - {$ref: "#/components/parameters/idempotency_key"}
      - {$ref: "#/components/parameters/place"}
      - {$ref: "#/components/parameters/check"}
      - {$ref: "#/components/parameters/app"}
      - {$ref: "#/components/parameters/request_id"}
    get: &keyed
      tags: [routing]
      summary: "Forward a request whose key is in a header, for any path"
      description: >-
        A request with Ringside-Key always goes to the app, even if its path is also part of this API. To use an
        existing client, point its base URL at ringside and add this header.
      responses: *route_responses
    post: *route_with_body
    put: *route_with_body
    patch: *route_with_body
    delete: *route_with_body
    options: *keyed
    head: *keyed
  /v1/local/{path}:
    parameters:
      - {$ref: "#/components/parameters/path"}
      - {$ref: "#/components/parameters/timeout"}
      - {$ref: "#/components/parameters/retry"}
      - {$ref: "#/components/parameters/app"}
      - {$ref: "#/components/parameters/request_id"}
    get: &local
      tags: [routing]
      summary: "Forward a request to this node's own app, without a key"
      responses: &local_responses
        default: {$ref: "#/components/responses/from_app"}
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "413": {$ref: "#/components/responses/problem"}
        "500": {$ref: "#/components/responses/problem"}
        "502": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
        "504": {$ref: "#/components/responses/problem"}
    post: &local_with_body
      tags: [routing]
      summary: "Forward a request to this node's own app, without a key"
      requestBody: {$ref: "#/components/requestBodies/any"}
      responses: *local_responses
    put: *local_with_body
    patch: *local_with_body
    delete: *local_with_body
    options: *local
    head: *local
  /v1/nodes/{name}/{path}:
    parameters:
      - {name: name, in: path, required: true, description: "Name or address of a member, percent-encoded", schema: {type: string, minLength: 1}}
      - {$ref: "#/components/parameters/path"}
      - {$ref: "#/components/parameters/timeout"}
      - {$ref: "#/components/parameters/retry"}
      - {$ref: "#/components/parameters/app"}
      - {$ref: "#/components/parameters/request_id"}
    get: &node
      tags: [routing]
      summary: "Forward a request to the app of one member, without a key"
      description: >-
        You can call this on any node. The member's app receives the request at {path}, with the same method, query,
        headers and body, and the request is never sent to another app. An unknown name gets 404 unknown_node. If the
        member is unreachable, is leaving or has no running app, you get 503 peer_unreachable, draining or app_down,
        and nothing was executed.
      responses: *route_responses
    post: &node_with_body
      tags: [routing]
      summary: "Forward a request to the app of one member, without a key"
      requestBody: {$ref: "#/components/requestBodies/any"}
      responses: *route_responses
    put: *node_with_body
    patch: *node_with_body
    delete: *node_with_body
    options: *node
    head: *node

  /v1/state/{key}:
    parameters:
      - {$ref: "#/components/parameters/key_path"}
      - {$ref: "#/components/parameters/timeout"}
    get:
      tags: [state]
      summary: Read the state of a key
      description: >-
        Any member accepts these calls and passes them to the key's owner. They require state.store. You can also give
        the key as ?key=. A read always returns the latest change; if that change hasn't been stored yet, the response
        waits until it has.
      parameters:
        - {name: If-None-Match, in: header, schema: {type: string}, description: "an ETag; 304 if the value has that version"}
      responses:
        "200":
          description: The value, with the media type it was stored with
          headers:
            ETag: {schema: {type: string, example: '"17-a3f9c1"'}, description: its version}
            Ringside-State-Unchecked: {schema: {type: string}, description: "1 if the store is unavailable and the value came from memory"}
            Content-Security-Policy: {schema: {type: string}, description: "sandbox, so that browsers don't run scripts in the value"}
          content: {"*/*": {schema: {type: string, format: binary}}}
        "304": {description: The value's version matches If-None-Match}
        "404": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
    put:
      tags: [state]
      summary: Replace the state of a key
      description: >-
        Responds once the value is stored. After an error with `executed: maybe`, read the state before you retry.


        An app can call this for the key that it is serving. If the call has the Ringside-Call-Chain of a running
        request for the same key, it joins that request's turn and gets 202. With the chain of an aborted or unknown
        request, it gets 409 `turn_aborted`.


        A key's GET and HEAD requests run concurrently. A call with the chain of such a request gets 409
        `state_changed` if another request has changed the value since the app received it.
      parameters: &state_conditions
        - {$ref: "#/components/parameters/call_chain"}
        - {name: If-Match, in: header, schema: {type: string}, description: "an ETag, or * for any value; 412 if the key is at a different version"}
        - {name: If-None-Match, in: header, schema: {type: string}, description: "use * to store the value only if the key has none"}
        - {name: Ringside-State-TTL, in: header, schema: {type: string, example: 30m}, description: "Deletes the value after this long without a change, such as 1m30s, 30d or 0:01:30. A negative duration deletes it immediately, and 0 keeps it forever. The default is state.ttl; the previous value's TTL is not inherited"}
        - {name: Ringside-Alarm, in: header, schema: {type: string, example: 30s}, description: "When to send the app a request for the key: a duration, an RFC 3339 time, or off. A time in the past means now. Omit it to leave the alarm unchanged"}
      requestBody: {$ref: "#/components/requestBodies/any"}
      responses: &state_changed
        "202": &in_turn {description: "The call joined the turn of Ringside-Call-Chain, so it is stored with that request's response or not at all"}
        "204":
          description: Stored
          headers:
            ETag: {schema: {type: string, example: '"18-09b1e7"'}, description: its new version}
        "409": {$ref: "#/components/responses/problem"}
        "412": {$ref: "#/components/responses/problem"}
        "413": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
    delete:
      tags: [state]
      summary: Delete the state of a key
      description: Deletes the value and the alarm. The key's items, messages, steps, streams and stored responses are kept.
      parameters: *state_conditions
      responses: *state_changed
    post:
      tags: [state]
      summary: Erase a key's state, items, messages, steps, streams and stored responses
      description: >-
        Deletes the value, alarm, items, messages, steps, streams and stored responses in one transaction. The version
        is kept. If a client retries a request that has already run, it gets 409 `response_not_stored` and the request
        doesn't run again.


        The rows of a large collection of items are removed in batches, and the call responds only when all are gone.
        If it fails or times out before then, repeat it to continue where it stopped.
      parameters:
        - {name: erase, in: query, required: true, schema: {type: boolean, enum: [true]}}
        - {name: If-Match, in: header, schema: {type: string}, description: "an ETag, or * for any value; 412 if the key is at a different version"}
      responses:
        "200":
          description: Erased, including messages that the key had not delivered yet
          headers:
            ETag: {schema: {type: string, example: '"18-09b1e7"'}, description: its new version}
          content: {application/json: {schema: {$ref: "#/components/schemas/Erased"}}}
        "204":
          description: Erased
          headers:
            ETag: {schema: {type: string, example: '"18-09b1e7"'}, description: its new version}
        "400": {$ref: "#/components/responses/problem"}
        "405": {$ref: "#/components/responses/problem"}
        "409": {$ref: "#/components/responses/problem"}
        "412": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
  /v1/state:
    get:
      tags: [state]
      summary: List the keys that have state
      description: An unknown or repeated parameter gets 400.
      parameters:
        - {name: prefix, in: query, schema: {type: string}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 1000}}
        - {name: after, in: query, schema: {type: string}, description: start the page after this key}
        - {name: values, in: query, schema: {type: boolean}, description: include the values; a page ends early once they exceed 4 MiB. Can't be combined with `answered`}
        - {name: expired, in: query, schema: {type: boolean}, description: also list expired values that are still in the store and keys that only have jobs from ringside_send}
        - {name: answered, in: query, schema: {type: boolean}, description: "list the keys that have stored responses instead, ignoring erased ones; a key with 10,000 or more erased responses and receipts is listed too"}
      responses:
        "200":
          description: The keys, in ascending order of their encoded text. `next` links to the next page, if there may be one
          content: {application/json: {schema: {$ref: "#/components/schemas/StateKeys"}}}
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}

  /v1/effects:
    post:
      tags: [state]
      summary: Add a list of effects to the caller's turn
      description: >-
        For effects that don't fit into the Ringside-Effects response header. They are applied in order, and committed
        with the response to the request that Ringside-Call-Chain names. If one is refused, the error names it, and that
        turn can no longer commit. Outside a turn, the call gets 409.
      parameters:
        - {$ref: "#/components/parameters/call_chain"}
        - {$ref: "#/components/parameters/timeout"}
      requestBody:
        required: true
        description: The same array as in Ringside-Effects, of up to 32 MiB
        content:
          application/json:
            schema: {type: array, items: {type: object}, example: [{send: "user:42", path: /welcome}]}
      responses:
        "202": {description: Part of the turn of Ringside-Call-Chain}
        "400": {$ref: "#/components/responses/problem"}
        "403": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "409": {$ref: "#/components/responses/problem"}
        "413": {$ref: "#/components/responses/problem"}
        "429": {$ref: "#/components/responses/problem_later"}
        "503": {$ref: "#/components/responses/problem_later"}
  /v1/alarms:
    get:
      tags: [state]
      summary: List the alarms of keys
      description: An unknown or repeated parameter gets 400. /v1/keys/{key} shows the alarm of one key.
      parameters:
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 1000}}
        - {name: after, in: query, schema: {type: string}, description: the position from a page's `next` link}
      responses:
        "200":
          description: The alarms, soonest first. `next` links to the next page, if there may be one
          content: {application/json: {schema: {$ref: "#/components/schemas/StateAlarms"}}}
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}

  /v1/items/{key}/{name}:
    parameters:
      - {$ref: "#/components/parameters/key_path"}
      - {name: name, in: path, required: true, description: Percent-encoded; may contain slashes, schema: {$ref: "#/components/schemas/ItemName"}}
      - {$ref: "#/components/parameters/timeout"}
      - {$ref: "#/components/parameters/call_chain"}
    get:
      tags: [items]
      summary: Read an item
      description: >-
        With the Ringside-Call-Chain of a running request for the same key, a read sees the items as of the start of
        that turn, plus the changes that the turn has made by calls, including nested requests to its own key. It doesn't
        see the turn's effects, which only arrive with the response. If anyone else has changed the items under the turn,
        it gets 409 `state_changed`.


        Any other read is served from the store by the member that receives it. It takes no turn, and sees every change
        that has been confirmed.


        A read gets 503 `overloaded` if 1,024 reads of its key are queued, or if it is large and the member already holds
        256 MiB of unsent responses.
      responses:
        "200":
          description: The content, with the media type it was stored with
          headers: &stored_data_headers
            Content-Security-Policy: {schema: {type: string}, description: "sandbox, so that browsers don't run scripts in the content"}
          content: {"*/*": {schema: {type: string, format: binary}}}
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "409": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
    put:
      tags: [items]
      summary: Create or replace an item
      description: >-
        The body is the content, of at most 1 MiB, and Content-Type is its media type (application/octet-stream by
        default). Items have no versions, so If-Match and If-None-Match get 400. So do a Content-Encoding, and JSON that
        is nested more than 200 levels deep.


        With the Ringside-Call-Chain of a running request for the same key, the change joins that request's turn. A
        turn can make 10,000 changes of 16 MiB in total, and a call beyond that gets 429 `outbox_full`. With the chain
        of another key's open turn, the call gets 409 `conflict`. Without a chain, it waits for the key's turn like a
        request, so a handler must pass on the chain or it will wait for itself.
      parameters:
        - &item_idempotency {name: Idempotency-Key, in: header, schema: {type: string}, description: "a retry succeeds without applying the change again, or gets 422 if its body differs"}
      requestBody: {$ref: "#/components/requestBodies/any"}
      responses: &items_changed
        "202": *in_turn
        "204": {description: Stored}
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "409": {$ref: "#/components/responses/problem"}
        "413": {$ref: "#/components/responses/problem"}
        "422": {$ref: "#/components/responses/problem"}
        "429": {$ref: "#/components/responses/problem_later"}
        "503": {$ref: "#/components/responses/problem_later"}
        "504": {$ref: "#/components/responses/problem"}
    delete:
      tags: [items]
      summary: Delete an item
      description: Succeeds even if the item doesn't exist. Ringside-Call-Chain follows the same rules as for PUT.
      parameters:
        - *item_idempotency
      responses: *items_changed
  /v1/items/{key}:
    parameters:
      - {$ref: "#/components/parameters/key_path"}
      - {$ref: "#/components/parameters/timeout"}
      - {$ref: "#/components/parameters/call_chain"}
    get:
      tags: [items]
      summary: List or count a key's items, or read several by name
      description: >-
        Items are ordered by the UTF-8 bytes of their names. If you combine prefix, start and end, an item must match
        all of them. An unknown parameter gets 400. Ringside-Call-Chain follows the same rules as when you read one item.


        Outside a turn, each page is a consistent snapshot, but changes may be committed between two pages, or during
        a count of more than 4,000 items.
      parameters:
        - &item_prefix {name: prefix, in: query, schema: {type: string}, description: only names that begin with this}
        - &item_start {name: start, in: query, schema: {type: string}, description: the lower bound of the names (inclusive)}
        - &item_end {name: end, in: query, schema: {type: string, minLength: 1}, description: the upper bound of the names (exclusive)}
        - {name: after, in: query, schema: {type: string}, description: "continue after this name, in the direction of reading"}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 100}, description: a page ends early once it exceeds 4 MiB}
        - {name: reverse, in: query, schema: {type: boolean, default: false}, description: read in descending order; start and end keep their meaning}
        - {name: names_only, in: query, schema: {type: boolean, default: false}, description: return each item's size instead of its content}
        - {name: count, in: query, schema: {type: boolean, default: false}, description: "return only the number of items, which takes time in proportion to it. Can't be combined with `limit`"}
        - name: name
          in: query
          description: >-
            Repeat this to read several items by name. Missing ones are left out, and the call gets 400 if the others
            exceed 16 MiB together. Can't be combined with other parameters
          schema: {type: array, maxItems: 100, items: {$ref: "#/components/schemas/ItemName"}}
      responses:
        "200":
          description: The items, or their number
          content: {application/json: {schema: {oneOf: [{$ref: "#/components/schemas/Items"}, {$ref: "#/components/schemas/ItemCount"}]}}}
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "409": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
    post:
      tags: [items]
      summary: Change several items atomically
      description: >-
        Applies the changes in order, and either all of them or none. The body is limited to 24 MiB, and to 10,000
        changes of 16 MiB in total. Ringside-Call-Chain follows the same rules as when you store one item.
      parameters:
        - *item_idempotency
      requestBody:
        required: true
        content: {application/json: {schema: {type: array, maxItems: 10000, items: {$ref: "#/components/schemas/ItemChange"}}}}
      responses: *items_changed
    delete:
      tags: [items]
      summary: Delete a range of items
      description: >-
        Give at least one parameter; an empty prefix deletes all items. The deletion takes effect at once, and the rows
        of a large range are removed in the background. Ringside-Call-Chain follows the same rules as when you store
        one item.
      parameters:
        - *item_prefix
        - *item_start
        - *item_end
        - *item_idempotency
      responses: *items_changed

  /v1/send/{key}/{path}:
    post:
      tags: [messages]
      summary: Send a message to a key
      description: >-
        Stores a message, which the key's app later receives as POST {path} with the same query, body (at most 256
        KiB) and Content-Type. That request has Ringside-Message-Id, Ringside-Attempt and Ringside-Scheduled-At (the RFC
        3339 time that the message or this run was scheduled for), plus Ringside-Sender if a
        turn sent the message. Sending needs the store, but works even if no app is running.


        A 2xx response completes the message, and its state change is applied exactly once. After 408, 429, 5xx or a
        failed delivery, ringside retries for 24 hours, and after 404 or 405 for 15 minutes. After that, the message
        is dead-lettered. Any other status dead-letters it immediately.


        With the Ringside-Call-Chain of a running request, the message goes into the outbox of that request's key and
        is stored with its response. Otherwise it is stored immediately, in the receiver's outbox.
      parameters:
        - {$ref: "#/components/parameters/key_path"}
        - {$ref: "#/components/parameters/path"}
        - {$ref: "#/components/parameters/call_chain"}
        - {name: Ringside-Timeout, in: header, schema: {type: string, example: 10m}, description: the timeout for this call and for each delivery attempt; overrides forward.timeout}
        - {name: Ringside-Max-Attempts, in: header, schema: {type: integer, minimum: 1}, description: "dead-letter the message after this many attempts, instead of after 24 hours"}
        - {name: Ringside-On-Dead, in: header, schema: {type: string, maxLength: 256, example: /refund}, description: "if the message is dead-lettered, notify the outbox's key with a message to this path"}
        - {name: Ringside-Job-Deadline, in: header, schema: {type: string, example: 10m}, description: "drop the message if it can't start within this duration after its scheduled time, or by this RFC 3339 time; with Ringside-On-Dead it is dead-lettered instead. A recurring message needs a duration"}
        - {name: Ringside-Queue, in: header, schema: {type: string, minLength: 1, maxLength: 128, example: "export:acme"}, description: "the message's queue, in ASCII without spaces or *; the default is the first segment of the path, and the prefix `ringside:` is reserved"}
        - {name: Ringside-Delay, in: header, schema: {type: string, example: 30s}, description: "don't deliver before this duration has passed, or before this RFC 3339 time"}
        - {name: Ringside-Every, in: header, schema: {type: string, example: 24h}, description: "repeat at this interval, at least 100ms; missed runs are combined into one delivery"}
        - {name: Ringside-Cron, in: header, schema: {type: string, maxLength: 256, example: "0 2 * * * Europe/Berlin"}, description: "repeat on this cron schedule: five fields and an optional IANA time zone; can't be combined with Ringside-Every"}
        - {name: Ringside-Name, in: header, schema: {type: string, minLength: 1, maxLength: 256}, description: replace the message with this name and receiver in the same outbox; an unchanged schedule keeps its next due time and a changed one keeps a due or failing run; `alarm` is reserved}
        - {name: Idempotency-Key, in: header, schema: {type: string}, description: a retry returns the id of the first message instead of sending another}
      requestBody: {$ref: "#/components/requestBodies/any"}
      responses:
        "200": {description: "Returned to gRPC clients instead of 202, as the status OK with an empty message"}
        "202":
          description: Stored, or part of the turn of Ringside-Call-Chain
          content: {application/json: {schema: {$ref: "#/components/schemas/MessageSent"}}}
        "400": {$ref: "#/components/responses/problem"}
        "403": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "409": {$ref: "#/components/responses/problem"}
        "413": {$ref: "#/components/responses/problem"}
        "422": {$ref: "#/components/responses/problem"}
        "429": {$ref: "#/components/responses/problem_later"}
        "503": {$ref: "#/components/responses/problem_later"}
  /v1/messages:
    get:
      tags: [messages]
      summary: List undelivered messages
      description: An unknown, repeated or empty filter gets 400. A page that has `next` may be short or empty.
      parameters:
        - {name: key, in: query, schema: {type: string}, description: "only this key's outbox, including its alarm as the message `alarm`"}
        - {name: failing, in: query, schema: {type: boolean}, description: only failing and dead-lettered messages}
        - {name: state, in: query, schema: {type: string, enum: [waiting, running, paused, failing, dead]}}
        - {name: prefix, in: query, schema: {type: string}, description: only outboxes whose key has this prefix; can't be combined with `key`}
        - {name: receiver, in: query, schema: {type: string}}
        - {name: receiver_prefix, in: query, schema: {type: string}}
        - {name: path, in: query, schema: {type: string, example: "/reports/*"}, description: "the path without its query; a trailing * matches anything"}
        - {name: queue, in: query, schema: {type: string}, description: "the message's queue; a trailing * matches anything"}
        - {name: cause, in: query, schema: {type: string}, description: a substring of the last failure's cause}
        - {name: exact_cause, in: query, schema: {type: string}, description: the whole cause of the last failure}
        - {name: response, in: query, schema: {type: string}, description: a substring of the last failure's response}
        - {name: repeating, in: query, schema: {type: boolean}, description: only schedules}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 1000}}
        - {name: after, in: query, schema: {type: string}, description: the position from a page's `next` link}
      responses:
        "200":
          description: >-
            The messages, sorted by key and then in the order they were sent. `next` links to the next page, if there
            may be one
          content: {application/json: {schema: {$ref: "#/components/schemas/Messages"}}}
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
  /v1/messages/{key}/{id}:
    parameters: &message_parameters
      - {$ref: "#/components/parameters/key_path"}
      - {name: id, in: path, required: true, description: "The id or name of a message in the key's outbox, percent-encoded. To cancel or retry several, give up to 100 ids separated by commas", schema: {type: string, minLength: 1}}
      - {name: receiver, in: query, schema: {type: string}, description: only messages for this key}
      - {$ref: "#/components/parameters/timeout"}
      - {$ref: "#/components/parameters/call_chain"}
    get:
      tags: [messages]
      summary: Show a message with its body
      responses:
        "200":
          description: The message as it is stored
          content: {application/json: {schema: {$ref: "#/components/schemas/Message"}}}
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
    delete:
      tags: [messages]
      summary: Cancel a message
      description: >-
        If the message is being delivered, its turn is aborted unless the app has already responded. The name `alarm`
        cancels the key's alarm.
      responses: &message_changed
        "202": *in_turn
        "204": {description: Stored}
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "409": {$ref: "#/components/responses/problem"}
        "429": {$ref: "#/components/responses/problem_later"}
        "503": {$ref: "#/components/responses/problem_later"}
  /v1/messages/{key}/{id}/retry:
    parameters: *message_parameters
    post:
      tags: [messages]
      summary: Run a waiting, failing or dead-lettered message now
      description: >-
        A waiting schedule gets an extra run, and keeps its regular ones. If a name matches failing or dead-lettered
        messages, only those are retried. A retried dead letter has no deadline, and may arrive after messages that were
        sent later. The name `alarm` fires the key's alarm, or gets 409 if that is already due.
      responses: *message_changed
  /v1/queues:
    get:
      tags: [messages]
      summary: List the queues of messages, with their depth, age, rate and limits
      description: >-
        A queue is listed if it has messages or has had an attempt recently. Alarms aren't included. Each call reads all
        stored messages, so don't poll it often while there is a large backlog.
      parameters:
        - {name: prefix, in: query, schema: {type: string}, description: only queues whose names begin with this}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 1000}}
        - {name: after, in: query, schema: {type: string}, description: the position from a page's `next` link}
      responses:
        "200":
          description: The queues, sorted by name. `next` links to the next page, if there may be one
          content: {application/json: {schema: {$ref: "#/components/schemas/Queues"}}}
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
  /v1/failures:
    get:
      tags: [messages]
      summary: Count failing and dead-lettered messages by queue and cause
      description: Alarms aren't included. Each call reads all failed messages, so don't poll it often while there are many.
      parameters:
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 1000}}
      responses:
        "200":
          description: The groups, largest first
          content: {application/json: {schema: {$ref: "#/components/schemas/Failures"}}}
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
  /v1/pauses:
    get:
      tags: [messages]
      summary: List the paths and queues whose deliveries are paused
      responses:
        "200":
          description: The paths and queues
          content: {application/json: {schema: {$ref: "#/components/schemas/Pauses"}}}
        "404": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
    put:
      tags: [messages]
      summary: Pause a queue across the cluster
      description: Deliveries that are already running continue, and a pause doesn't count as a failure.
      parameters:
        - {name: queue, in: query, required: true, description: "A queue's name; a trailing * matches anything", schema: {type: string, maxLength: 129}}
      responses:
        "204": {description: Stored}
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "409": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
    delete:
      tags: [messages]
      summary: Resume a queue
      description: A queue that is not paused gets 404.
      parameters:
        - {name: queue, in: query, required: true, description: The name or pattern that was paused, schema: {type: string, maxLength: 129}}
      responses:
        "204": {description: Stored}
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
  /v1/pauses/{pattern}:
    parameters:
      - {name: pattern, in: path, required: true, description: "A path without its leading slash or query; a trailing * matches anything", schema: {type: string, maxLength: 255}}
    put:
      tags: [messages]
      summary: Pause deliveries to a path across the cluster
      description: Deliveries that are already running continue, and a pause doesn't count as a failure. You can pause up to 100 paths and queues.
      responses:
        "204": {description: Stored}
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "409": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
    delete:
      tags: [messages]
      summary: Resume deliveries to a path
      description: A path that is not paused gets 404.
      responses:
        "204": {description: Stored}
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}

  /v1/steps/{key}/{id}:
    parameters:
      - {$ref: "#/components/parameters/key_path"}
      - {name: id, in: path, required: true, description: The id of a job that this key handles, schema: {type: string}}
      - {$ref: "#/components/parameters/timeout"}
    get:
      tags: [steps]
      summary: List the steps that a job has recorded
      description: The steps are in the order in which they were recorded. A job that has succeeded has none.
      responses:
        "200":
          description: The steps, without their results
          content:
            application/json:
              schema:
                type: object
                required: [steps]
                properties:
                  steps:
                    type: array
                    items:
                      type: object
                      required: [name, bytes, recorded]
                      properties:
                        name: {type: string}
                        bytes: {type: integer, description: The size of the result}
                        recorded: {type: string, format: date-time}
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}

  /v1/steps/{key}/{id}/{name}:
    parameters:
      - {$ref: "#/components/parameters/key_path"}
      - {name: id, in: path, required: true, description: The Ringside-Message-Id of a job that this key handles, schema: {type: string}}
      - {name: name, in: path, required: true, description: "1 to 256 bytes, percent-encoded", schema: {type: string, minLength: 1}}
      - {$ref: "#/components/parameters/timeout"}
      - {$ref: "#/components/parameters/call_chain"}
    get:
      tags: [steps]
      summary: Read the recorded result of a step
      description: A step that has no result yet gets 404 `not_found`.
      responses:
        "200":
          description: The result, with the media type it was recorded with
          headers: *stored_data_headers
          content: {"*/*": {schema: {type: string, format: binary}}}
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
    put:
      tags: [steps]
      summary: Record the result of a step
      description: >-
        Stores the body, of at most 1 MiB, at once and outside the turn's transaction. The call is safe to retry. A job
        can record 10,000 steps of 32 MiB in total, and gets 409 `conflict` after that.


        Pass on the job's Ringside-Call-Chain, so that an attempt that has ended gets 409 `turn_aborted` and can't
        overwrite the results of a later one. With the chain of another key's open turn, the call gets 409 `conflict`.


        Results survive failed attempts, crashes and dead-lettering. They are deleted in the commit that completes the
        job, when the key is erased, and within about ten minutes after the job is cancelled or its dead letter is deleted.
      requestBody: {$ref: "#/components/requestBodies/any"}
      responses:
        "204": {description: Stored}
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "409": {$ref: "#/components/responses/problem"}
        "413": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}

  /v1/stream/{key}/{name}:
    parameters:
      - {$ref: "#/components/parameters/key_path"}
      - {name: name, in: path, required: true, description: "At most 256 bytes of UTF-8, percent-encoded. Any extra segments before it belong to the key", schema: {type: string}}
    put: &stream_create
      tags: [streams]
      summary: Create a stream
      description: >-
        The stream keeps the request's Content-Type, which defaults to application/octet-stream. A body becomes its
        first data. Forks and subscriptions get 501 `not_implemented`.
      parameters:
        - {$ref: "#/components/parameters/timeout"}
        - {$ref: "#/components/parameters/call_chain"}
        - &stream_closes {name: Stream-Closed, in: header, schema: {type: boolean}, description: "close the stream after this data"}
        - &stream_ttl {name: Stream-TTL, in: header, schema: {type: string, example: "3600"}, description: "Deletes the stream after this long without a read or an append, or up to 10% later. Use plain seconds, as in the Durable Streams protocol, or a duration such as 1h, which is rounded up to whole seconds"}
        - &stream_expires {name: Stream-Expires-At, in: header, schema: {type: string, format: date-time}, description: delete the stream at this time; can't be combined with Stream-TTL}
        - &stream_retention {name: Ringside-Retention, in: header, schema: {type: string, example: "1MiB, 7d"}, description: "drop old data beyond this size or age"}
      requestBody: &stream_data
        description: At most 2 MiB. For application/json it is one message, or an array of messages
        content: {"*/*": {schema: {}}}
      responses:
        "200":
          description: The stream exists with these settings, and the body was ignored
          headers: &stream_end
            Stream-Next-Offset: {$ref: "#/components/headers/stream_next_offset"}
            Stream-Closed: {$ref: "#/components/headers/stream_closed"}
        "201":
          description: Created
          headers:
            Location: {schema: {type: string}, description: the URL of the stream}
            Stream-Next-Offset: {$ref: "#/components/headers/stream_next_offset"}
            Stream-Closed: {$ref: "#/components/headers/stream_closed"}
        "202": *in_turn
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "409": {$ref: "#/components/responses/problem"}
        "413": {$ref: "#/components/responses/problem"}
        "429": {$ref: "#/components/responses/problem_later"}
        "501": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
    post: &stream_append
      tags: [streams]
      summary: Append to a stream, or close it
      description: >-
        Responds once the data is stored. The Content-Type must match the stream's. An append doesn't take a turn or
        change the version of the key's state. If the owner crashes, the append goes to the next owner and is applied
        exactly once.


        A live append, or one that joins a turn, creates the stream if it doesn't exist. Only these appends can set an
        expiry or retention.


        A 409 for a gap in Producer-Seq includes Producer-Expected-Seq and Producer-Received-Seq, and a 409 for a
        closed stream includes Stream-Closed. A 403 `stale_producer` includes the current Producer-Epoch.
      parameters:
        - {$ref: "#/components/parameters/timeout"}
        - {$ref: "#/components/parameters/call_chain"}
        - *stream_closes
        - {name: Ringside-Live, in: header, schema: {type: boolean, enum: [true]}, description: store the data immediately; 409 unless the turn of Ringside-Call-Chain is still running}
        - *stream_ttl
        - *stream_expires
        - *stream_retention
        - {name: Stream-Seq, in: header, schema: {type: string, maxLength: 256}, description: "409 unless it sorts bytewise after the previous Stream-Seq"}
        - {name: Producer-Id, in: header, schema: {type: string, maxLength: 256}, description: identifies a writer; requires Producer-Epoch and Producer-Seq}
        - {name: Producer-Epoch, in: header, schema: {type: integer, minimum: 0}, description: a higher epoch fences off earlier instances of the writer}
        - {name: Producer-Seq, in: header, schema: {type: integer, minimum: 0}, description: "numbers the appends within an epoch, starting at 0"}
        - {name: Idempotency-Key, in: header, schema: {type: string}, description: a retry appends nothing; 422 if its data differs}
      requestBody: *stream_data
      responses:
        "200":
          description: The producer's data was stored
          headers: &stream_appended
            Stream-Next-Offset: {$ref: "#/components/headers/stream_next_offset"}
            Stream-Closed: {$ref: "#/components/headers/stream_closed"}
            Producer-Epoch: {schema: {type: integer}, description: the current epoch of the producer}
            Producer-Seq: {schema: {type: integer}, description: its last stored append}
        "202": *in_turn
        "204":
          description: Stored, now or by an earlier request
          headers: *stream_appended
        "400": {$ref: "#/components/responses/problem"}
        "403": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "409": {$ref: "#/components/responses/problem"}
        "413": {$ref: "#/components/responses/problem"}
        "422": {$ref: "#/components/responses/problem"}
        "429": {$ref: "#/components/responses/problem_later"}
        "501": {$ref: "#/components/responses/problem"}
        "502": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
        "504": {$ref: "#/components/responses/problem"}
    get: &stream_read
      tags: [streams]
      summary: Read or follow a stream
      description: >-
        Without `live`, the response contains all data from the offset onwards. A JSON stream is returned as an array
        of messages. The connection stays open if the key moves or its owner crashes. Server-sent events wait
        indefinitely for an owner and the store, while other reads fail after 10 s without progress.
      parameters:
        - {name: offset, in: query, schema: {type: string, default: "-1"}, description: "-1 for the start, now for the end, or a Stream-Next-Offset; required with `live`"}
        - {name: live, in: query, schema: {type: string, enum: [long-poll, sse]}, description: "long-poll waits up to 3 s for data, and sse sends events until the stream is closed. Accept: text/event-stream also selects events"}
        - {name: cursor, in: query, schema: {type: string}, description: the last Stream-Cursor}
        - {name: last, in: query, schema: {type: integer, minimum: 0}, description: "start this many messages before the end (bytes, unless the stream is JSON); ignored if the offset is a Stream-Next-Offset"}
        - {name: before, in: query, schema: {type: string}, description: "a Stream-Start-Offset or Stream-Next-Offset: return the `last` messages that end at or before it. The page is empty if nothing older is retained. Requires a `last` of 1 or more, and can't be combined with `offset`, `limit`, `live` or events"}
        - {name: limit, in: query, schema: {type: integer, minimum: 1}, description: the maximum number of messages or bytes in the response; doesn't apply to events}
        - {name: Last-Event-ID, in: header, schema: {type: string}, description: "replaces `offset` for events"}
        - {name: If-None-Match, in: header, schema: {type: string}, description: an ETag of this read}
      responses:
        "200":
          description: >-
            The data with the stream's Content-Type, or server-sent events. Each `data` event is followed by a
            `control` event, whose JSON has streamNextOffset and may have streamCursor, upToDate and streamClosed.
            If the read starts with `last`, the first one also has streamStartOffset
          headers: &stream_position
            Stream-Start-Offset: {schema: {type: string}, description: "for a read with `last`: where the data begins. Pass it as `before` to get the previous page"}
            Stream-Next-Offset: {$ref: "#/components/headers/stream_next_offset"}
            Stream-Closed: {$ref: "#/components/headers/stream_closed"}
            Stream-Up-To-Date: {schema: {type: boolean}, description: the response reaches the current end of the stream}
            Stream-Cursor: {schema: {type: string}, description: for the next long poll}
            Stream-SSE-Data-Encoding: {schema: {type: string, enum: [base64]}, description: for events of a stream that is neither text nor JSON}
            ETag: {schema: {type: string}, description: omitted for events and for the offset now}
          content:
            "*/*": {schema: {type: string, format: binary}}
            text/event-stream: {schema: {type: string}}
        "204":
          description: A long poll found no data, or Last-Event-ID is the last event of a closed stream
          headers: *stream_position
        "304": {description: The response's ETag matches If-None-Match}
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "410": {$ref: "#/components/responses/problem"}
        "501": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
    head: &stream_describe
      tags: [streams]
      summary: Read a stream's type, end offset and expiry
      description: This doesn't renew the stream's TTL.
      responses:
        "200":
          description: The headers have the stream's Content-Type, and its Stream-TTL (in seconds) or Stream-Expires-At
          headers: *stream_end
        "404": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
    delete: &stream_delete
      tags: [streams]
      summary: Delete a stream
      description: Its readers are disconnected. Its offsets are not valid for a later stream of the same name.
      parameters:
        - {$ref: "#/components/parameters/timeout"}
        - {$ref: "#/components/parameters/call_chain"}
      responses:
        "202": *in_turn
        "204": {description: Deleted}
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "409": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
    options: &stream_preflight
      tags: [streams]
      summary: Respond to a browser's CORS preflight
      description: This needs no token, and doesn't allow any origin.
      responses:
        "204": {description: The allowed methods and headers}
  /v1/stream/{key}:
    description: The key's own stream, whose name is empty
    parameters:
      - {$ref: "#/components/parameters/key_path"}
    put: *stream_create
    post: *stream_append
    get: *stream_read
    head: *stream_describe
    delete: *stream_delete
    options: *stream_preflight
  /v1/streams:
    get:
      tags: [streams]
      summary: List the streams
      description: An unknown or repeated parameter gets 400.
      parameters:
        - {name: key, in: query, schema: {type: string}, description: "only the streams of this key, as one page"}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 1000}}
        - {name: after, in: query, schema: {type: string}, description: the position from a page's `next` link}
        - {name: after_name, in: query, schema: {type: string}, description: the position from a page's `next` link}
      responses:
        "200":
          description: The streams, sorted by key and name. `next` links to the next page, if there may be one
          content: {application/json: {schema: {$ref: "#/components/schemas/Streams"}}}
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}

  /v1/sockets:
    get:
      tags: [sockets]
      summary: List the open sockets of all keys
      description: All calls to /v1/sockets need the role app. An unknown parameter gets 400.
      parameters:
        - {name: key, in: query, schema: {type: string}, description: only the sockets of this key}
        - &socket_limit {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 1000}}
        - &socket_after {name: after, in: query, schema: {$ref: "#/components/schemas/SocketId"}, description: the position from a page's `next` link}
      responses: &sockets_listed
        "200":
          description: The sockets, sorted by id. `next` links to the next page, if there may be one
          content: {application/json: {schema: {$ref: "#/components/schemas/Sockets"}}}
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
  /v1/sockets/{key}:
    parameters:
      - {$ref: "#/components/parameters/key_path"}
      - {$ref: "#/components/parameters/timeout"}
      - {$ref: "#/components/parameters/call_chain"}
    get:
      tags: [sockets]
      summary: List the open sockets of a key
      description: A socket isn't listed during the turn that opens it or the turn that handles its close.
      parameters:
        - *socket_limit
        - *socket_after
      responses: *sockets_listed
    post:
      tags: [sockets]
      summary: Send a message to all sockets of a key
      description: >-
        The body is limited to 1 MiB. It is sent as a text frame if it is valid UTF-8 and its Content-Type is missing,
        text/*, JSON, XML or a form, and as a binary frame otherwise. An EventSource receives a text/event-stream body
        unchanged.


        The call succeeds even if the key has no sockets. It gets 409 if it has the Ringside-Call-Chain of another
        key's open turn, unless it also has Ringside-Live. After 503 state_unconfirmed, the sockets may still have
        received the message.
      parameters:
        - {name: except, in: query, schema: {$ref: "#/components/schemas/SocketId"}, description: skip this socket}
        - &socket_live {name: Ringside-Live, in: header, schema: {type: boolean, enum: [true]}, description: "take effect immediately, for any key; 409 turn_aborted unless the turn of Ringside-Call-Chain is still running"}
      requestBody: {$ref: "#/components/requestBodies/any"}
      responses: &socket_output
        "202": {description: "The call joined the turn of Ringside-Call-Chain, so the message is only sent if that turn commits"}
        "204": {description: Sent immediately. This doesn't confirm that any client received it}
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "409": {$ref: "#/components/responses/problem"}
        "413": {$ref: "#/components/responses/problem"}
        "429": {$ref: "#/components/responses/problem_later"}
        "503": {$ref: "#/components/responses/problem_later"}
    delete:
      tags: [sockets]
      summary: Close all sockets of a key
      description: Each client gets the code and the reason, and the app gets a close event for each socket.
      parameters:
        - {name: except, in: query, schema: {$ref: "#/components/schemas/SocketId"}, description: this socket stays open}
        - &close_code {name: code, in: query, schema: {type: integer, minimum: 1000, maximum: 4999, default: 1000}, description: "1000 to 1003, 1007 to 1014, or 3000 to 4999"}
        - &close_reason {name: reason, in: query, schema: {type: string}, description: UTF-8 of at most 123 bytes}
      responses: *socket_output
  /v1/sockets/{key}/{id}:
    parameters:
      - {$ref: "#/components/parameters/key_path"}
      - {name: id, in: path, required: true, description: "An unknown id gets 404, except inside a turn", schema: {$ref: "#/components/schemas/SocketId"}}
      - {$ref: "#/components/parameters/timeout"}
      - {$ref: "#/components/parameters/call_chain"}
    post:
      tags: [sockets]
      summary: Send a message to one socket
      description: The body and Ringside-Call-Chain follow the same rules as when you send to all of the key's sockets.
      parameters:
        - *socket_live
      requestBody: {$ref: "#/components/requestBodies/any"}
      responses: *socket_output
    delete:
      tags: [sockets]
      summary: Close a socket
      description: The client gets the code and the reason, and so does the app in the socket's close event.
      parameters:
        - *close_code
        - *close_reason
      responses: *socket_output

  /v1/scatter:
    post:
      tags: [routing]
      summary: Send a request to many apps and stream their responses
      description: >-
        Each app receives a separate request, and the response ends no later than the timeout. An app counts as having
        responded once its whole response has arrived, whatever the status.
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/Scatter"}}}
      responses:
        "200":
          description: >-
            One line per app, in the order the responses complete, followed by a line with the coverage. With `TE:
            trailers`, the coverage is also sent in the Ringside-Coverage trailer
          headers:
            Ringside-Asked: {schema: {type: integer}, description: number of apps that are asked}
          content: {application/x-ndjson: {schema: {$ref: "#/components/schemas/ScatterLine"}}}
        "400": {$ref: "#/components/responses/problem"}
        "413": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
        "504": {$ref: "#/components/responses/problem"}

  /v1/lookup/{key}:
    get:
      tags: [ring]
      summary: Find a key's owner
      parameters:
        - {$ref: "#/components/parameters/key_path"}
        - {$ref: "#/components/parameters/n"}
        - {$ref: "#/components/parameters/explain"}
        - {$ref: "#/components/parameters/at"}
        - {$ref: "#/components/parameters/known_index"}
        - {$ref: "#/components/parameters/wait"}
      responses: &lookup_responses
        "200":
          description: The owners, in ring order. With `at`, the owner at that time and the changes that affected it
          headers: {Ringside-Index: {$ref: "#/components/headers/index"}}
          content:
            application/json:
              schema:
                oneOf: [{$ref: "#/components/schemas/Lookup"}, {$ref: "#/components/schemas/PastOwner"}]
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
  /v1/lookup:
    get:
      tags: [ring]
      summary: Find a key's owner, with the key in the query
      parameters:
        - {name: key, in: query, required: true, description: percent-encoded, schema: {type: string}}
        - {$ref: "#/components/parameters/n"}
        - {$ref: "#/components/parameters/explain"}
        - {$ref: "#/components/parameters/at"}
        - {$ref: "#/components/parameters/known_index"}
        - {$ref: "#/components/parameters/wait"}
      responses: *lookup_responses
    post:
      tags: [ring]
      summary: Find the owners of many keys
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/LookupMany"}}}
      responses:
        "200":
          description: "The keys, grouped by owner; if n is over 1, a key is listed under each of its n owners"
          headers: {Ringside-Index: {$ref: "#/components/headers/index"}}
          content: {application/json: {schema: {$ref: "#/components/schemas/ByOwner"}}}
        "400": {$ref: "#/components/responses/problem"}
        "413": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
  /v1/owners/{key}:
    get:
      tags: [ring]
      summary: Ask every member who owns a key
      description: >-
        Asks every alive or suspect member, including Ringpop nodes, and waits up to one second for each. Members
        disagree briefly while the ring changes, so only lasting differences matter.
      parameters:
        - {$ref: "#/components/parameters/key_path"}
      responses: &owners_responses
        "200":
          description: A row for each member, this node first
          content: {application/json: {schema: {$ref: "#/components/schemas/Owners"}}}
        "400": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
  /v1/owners:
    get:
      tags: [ring]
      summary: Ask every member who owns a key, with the key in the query
      parameters:
        - {name: key, in: query, required: true, description: "percent-encoded UTF-8", schema: {type: string}}
      responses: *owners_responses
  /v1/keys/{key}:
    get:
      tags: [operation]
      summary: Inspect a key's queue, running requests, recent turns, alarm and pinned member
      description: Asks every member that is alive, suspect or draining. The request does not wait for the key's turn.
      parameters:
        - {$ref: "#/components/parameters/key_path"}
      responses: &activity_responses
        "200":
          description: What the members know about the key now
          content: {application/json: {schema: {$ref: "#/components/schemas/KeyActivity"}}}
        "400": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
  /v1/keys:
    get:
      tags: [operation]
      summary: Inspect a key, with the key in the query
      parameters:
        - {name: key, in: query, required: true, description: percent-encoded, schema: {type: string}}
      responses: *activity_responses
    delete:
      tags: [operation]
      summary: Erase the details of the recent turns of all keys with a prefix
      description: >-
        Every member forgets the triggers, effects and error responses of these keys' turns. Erasing a key does the
        same for that key, so this call is for keys that have nothing in the store. It needs the role app.
      parameters:
        - {name: prefix, in: query, required: true, description: percent-encoded, schema: {type: string, minLength: 1}}
      responses:
        "204": {description: Erased. A member that was unreachable erases its details when it returns}
        "400": {$ref: "#/components/responses/problem"}
  /v1/failed-turns:
    get:
      tags: [operation]
      summary: List the newest failed requests, alarms and socket events of all keys
      description: >-
        Asks every member for the failed turns that it has in memory, and returns up to 50, newest first. At most four keys
        are listed for each path and status, each once, with its newest response. Failed jobs are at /v1/failures instead. This call needs the role app.
      responses:
        "200":
          description: The failed turns, each with its `key`
          content: {application/json: {schema: {$ref: "#/components/schemas/FailedTurns"}}}
        "400": {$ref: "#/components/responses/problem"}
  /v1/ring:
    get:
      tags: [ring]
      summary: Show the ring
      parameters:
        - {name: points, in: query, description: also list every point and compute the replica checksum, schema: {type: boolean}}
        - {$ref: "#/components/parameters/known_index"}
        - {$ref: "#/components/parameters/wait"}
      responses:
        "200":
          description: Its members, their shares and its checksum
          headers: {Ringside-Index: {$ref: "#/components/headers/index"}}
          content: {application/json: {schema: {$ref: "#/components/schemas/Ring"}}}
        "400": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
  /v1/ring/ranges:
    get:
      tags: [ring]
      summary: List the hash ranges that a member owns
      parameters:
        - {name: node, in: query, description: "a member's name or address, or self", schema: {type: string, default: self}}
        - {$ref: "#/components/parameters/known_index"}
        - {$ref: "#/components/parameters/wait"}
      responses:
        "200":
          description: The member's ranges in ascending order; empty if it isn't in the ring
          headers: {Ringside-Index: {$ref: "#/components/headers/index"}}
          content: {application/json: {schema: {$ref: "#/components/schemas/Owned"}}}
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
  /v1/ring/plan:
    post:
      tags: [ring]
      summary: Preview which keys would move if the members changed
      description: This changes nothing. An empty plan returns the current shares.
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/Change"}}}
      responses:
        "200":
          description: The exact number of hashes that each member would take from each other member
          headers: {Ringside-Index: {$ref: "#/components/headers/index"}}
          content: {application/json: {schema: {$ref: "#/components/schemas/Plan"}}}
        "400": {$ref: "#/components/responses/problem"}

  /v1/members:
    get:
      tags: [members]
      summary: List all members that this node knows
      parameters:
        - name: status
          in: query
          description: only these; may be given more than once
          schema: {type: array, items: {$ref: "#/components/schemas/Status"}}
        - name: label
          in: query
          description: "name==value or name!=value; may be given more than once, all must match"
          schema: {type: array, items: {type: string}}
        - {$ref: "#/components/parameters/known_index"}
        - {$ref: "#/components/parameters/wait"}
      responses:
        "200":
          description: The members, sorted by address
          headers: {Ringside-Index: {$ref: "#/components/headers/index"}}
          content: {application/json: {schema: {$ref: "#/components/schemas/Members"}}}
        "400": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
  /v1/members/{name}:
    get:
      tags: [members]
      summary: Show a member, by name or address
      parameters:
        - {name: name, in: path, required: true, schema: {type: string}}
        - {$ref: "#/components/parameters/known_index"}
        - {$ref: "#/components/parameters/wait"}
      responses:
        "200":
          description: The member
          headers: {Ringside-Index: {$ref: "#/components/headers/index"}}
          content: {application/json: {schema: {$ref: "#/components/schemas/Member"}}}
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
    delete:
      tags: [members]
      summary: Evict a member that is gone for good
      description: >-
        Marks the member as a tombstone. A member that is still running refutes this and rejoins, so evicting one
        requires force.
      parameters:
        - {name: name, in: path, required: true, schema: {type: string}}
        - {name: force, in: query, required: false, schema: {type: boolean}, description: evict the member even if it is alive or suspect}
      responses:
        "202":
          description: Evicted; the other members learn of it through gossip
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [evicted]
                properties:
                  evicted: {type: string, description: its address}
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "409": {$ref: "#/components/responses/problem"}
  /v1/self:
    get:
      tags: [members]
      summary: Show this node
      parameters:
        - {$ref: "#/components/parameters/known_index"}
        - {$ref: "#/components/parameters/wait"}
      responses:
        "200":
          description: Its identity, phase and checksums
          headers: {Ringside-Index: {$ref: "#/components/headers/index"}}
          content: {application/json: {schema: {$ref: "#/components/schemas/Self"}}}
        "400": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
    patch:
      tags: [members]
      summary: Change this node's labels or weight
      description: >-
        The body is a merge patch (RFC 7396). Omitted fields are unchanged, and null removes a label or resets the
        weight to 1. Other members learn of the change through a new incarnation, and a new weight changes the ring.
        After a restart, node.labels and node.weight apply again.


        You get 409 if the node is leaving, if ring.identity is address, or if you set a weight other than 1 while a
        Ringpop node is a member. You get 422 for an invalid weight, more than 5 labels, or a label that is too long
        or reserved (its key begins with __).
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                labels: {type: object, nullable: true, additionalProperties: {type: string, nullable: true}}
                weight: {type: integer, nullable: true, minimum: 1, maximum: 64}
            example: {labels: {zone: eu, rack: null}, weight: 2}
      responses:
        "200":
          description: This node after the change
          headers: {Ringside-Index: {$ref: "#/components/headers/index"}}
          content: {application/json: {schema: {$ref: "#/components/schemas/Self"}}}
        "400": {$ref: "#/components/responses/problem"}
        "409": {$ref: "#/components/responses/problem"}
        "413": {$ref: "#/components/responses/problem"}
        "422": {$ref: "#/components/responses/problem"}

  /v1/app:
    get:
      tags: [members]
      summary: Show this node's app and its health
      parameters:
        - {$ref: "#/components/parameters/known_index"}
        - {$ref: "#/components/parameters/wait"}
      responses:
        "200":
          description: Its registration and the results of the probes
          headers: {Ringside-Index: {$ref: "#/components/headers/index"}}
          content: {application/json: {schema: {$ref: "#/components/schemas/App"}}}
        "400": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
    put:
      tags: [members]
      summary: "Register this node's app, or replace it"
      description: >-
        Omitted fields take their configured values, and the whole configuration applies again when this node
        restarts.


        If you register a new address while the app is up, ringside treats it as a restart. Requests wait up to
        app.grace for the new app, and no keys move if it is up by then. Requests in flight finish at the old address.


        An invalid registration gets 422 with the same reasons that ringside validate would give. You get 409 if this
        node is leaving.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [address]
              properties:
                id: {type: string, maxLength: 63, description: "name of the app, instead of app.id"}
                address: {type: string, description: "host:port, or unix:/path"}
                origin: {type: string, description: "public origin of the app, instead of app.origin"}
                protocol: {type: string, enum: [http1, h2c, tchannel]}
                health:
                  type: object
                  additionalProperties: false
                  properties:
                    path: {type: string, description: "if empty, any response to GET / counts as healthy"}
                    check: {type: string, enum: [response, connection]}
                    interval: {type: string}
                    timeout: {type: string}
                    fail: {type: integer}
                    pass: {type: integer}
                    required: {type: boolean}
            example: {id: shop, address: "127.0.0.1:5000", protocol: http1, health: {path: /health, interval: 1s}}
      responses:
        "200": &app_now
          description: Its registration and the results of the probes so far
          headers: {Ringside-Index: {$ref: "#/components/headers/index"}}
          content: {application/json: {schema: {$ref: "#/components/schemas/App"}}}
        "201": *app_now
        "400": {$ref: "#/components/responses/problem"}
        "409": {$ref: "#/components/responses/problem"}
        "413": {$ref: "#/components/responses/problem"}
        "422": {$ref: "#/components/responses/problem"}
    delete:
      tags: [members]
      summary: Remove this node's app
      description: >-
        The node's keys move to other members immediately, so drain first if requests are in flight. If there is no
        app, this does nothing.
      responses:
        "204": {description: This node has no app}

  /v1/faults:
    get:
      tags: [operation]
      summary: List injected faults (only with --dev)
      responses:
        "200": &faults_now
          description: All injected faults
          content: {application/json: {schema: {$ref: "#/components/schemas/Faults"}}}
        "403": {$ref: "#/components/responses/problem"}
  /v1/faults/{peer}:
    put:
      tags: [operation]
      summary: Drop or delay traffic with a member (only with --dev)
      description: >-
        For use in tests. Drops or delays the gossip and requests that this node sends to the member, and the gossip
        that it receives from it. The member's requests still arrive here; to stop those too, inject a fault on that
        member as well. Without --dev, you get 403.
      parameters:
        - {name: peer, in: path, required: true, description: "its name or address, or * for all members without a fault of their own", schema: {type: string}}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                drop: {type: boolean}
                delay: {type: string, description: at most 1m}
            example: {delay: 200ms}
      responses:
        "200": *faults_now
        "400": {$ref: "#/components/responses/problem"}
        "403": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "409": {$ref: "#/components/responses/problem"}
        "413": {$ref: "#/components/responses/problem"}
        "422": {$ref: "#/components/responses/problem"}
    delete:
      tags: [operation]
      summary: Remove a member's fault (only with --dev)
      parameters:
        - {name: peer, in: path, required: true, description: "its name or address, or * for all faults", schema: {type: string}}
      responses:
        "200": *faults_now
        "403": {$ref: "#/components/responses/problem"}
        "400": {$ref: "#/components/responses/problem"}
        "404": {$ref: "#/components/responses/problem"}
        "409": {$ref: "#/components/responses/problem"}

  /v1/events:
    get:
      tags: [events]
      summary: Subscribe to events
      description: >-
        Streams server-sent events, each with one line of JSON as its data. That is a MemberEvent for member-join,
        -suspect, -faulty, -damped, -leaving, -left, -update and -reaped, a RingEvent for ring-changed, and an
        AppEvent for app-up and app-down. A PartitionEvent is sent for partition-healed and for partition-detected,
        which means that more than half of the other members, and at least two, were declared faulty. The draining
        event only has index and at.


        Every event has an id. Send it in Last-Event-ID to receive the later events, once each and in order. You first
        receive a reset event if you send no id, one from before a restart, or one that the node no longer has (it
        keeps 1024 events). Its data is a State, and later events are changes to it. You also receive reset if you
        read too slowly.


        The node sends a comment after 15 s without an event. The stream ends when the node has drained, and is closed
        if you read nothing for a minute.
      parameters:
        - {name: types, in: query, description: "event types, separated by commas; ring-* matches all that begin with ring-. reset is always sent", schema: {type: string}}
        - {name: follow, in: query, description: "if false, stop after the buffered events", schema: {type: boolean, default: true}}
        - {name: Last-Event-ID, in: header, description: the id of the last event seen, schema: {type: string}}
      responses:
        "200":
          description: The events
          headers: {Cache-Control: {$ref: "#/components/headers/cache_control"}}
          content: {text/event-stream: {schema: {type: string}}}
        "400": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
  /v1/logs:
    get:
      tags: [operation]
      summary: Read or follow the log
      description: >-
        Returns the same lines as standard error, formatted according to observability.log.format. If you ask for a
        level below the configured one, those extra lines are only produced while you are reading, and don't go to
        standard error. If you read too slowly, the oldest lines are dropped and a log_lines_lost line tells you how
        many. Other readers aren't affected.
      parameters:
        - {name: follow, in: query, description: "if true, keep streaming new lines", schema: {type: boolean, default: false}}
        - {name: level, in: query, description: the lowest level that is shown, schema: {$ref: "#/components/schemas/LogLevel"}}
      responses:
        "200":
          description: The lines
          headers: {Cache-Control: {$ref: "#/components/headers/cache_control"}}
          content:
            text/plain: {schema: {type: string}}
            application/x-ndjson: {schema: {type: string}}
        "400": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
  /v1/stats:
    get:
      tags: [operation]
      summary: Show requests per owner, the hottest keys and the slowest keys
      responses:
        "200":
          description: Counted since the start; hot keys cover about the last half million requests
          content: {application/json: {schema: {$ref: "#/components/schemas/Stats"}}}

  /v1/drained:
    get:
      tags: [operation]
      summary: Wait until this node's drain is over
      description: >-
        Use this as the app's preStop hook in Kubernetes. It changes nothing, and is also served on listen.telemetry.
        Because the hook that starts the drain runs at the same time, the request waits up to 10 s for a drain to
        begin.
      responses:
        "204": {description: The drain is over. The app may be stopped}
        "409": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
  /v1/drain:
    get:
      tags: [operation]
      summary: Show the progress of this node's drain
      description: With index, the request waits until the drain's state changes. A request finishing doesn't count as a change.
      parameters:
        - {$ref: "#/components/parameters/known_index"}
        - {$ref: "#/components/parameters/wait"}
      responses:
        "200": {$ref: "#/components/responses/drain"}
        "400": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
    post:
      tags: [operation]
      summary: Leave the ring without losing a request
      description: >-
        The other members learn of the drain through gossip, and until they do, this node still serves or forwards
        their requests. Requests at the app can finish, but any still running at the deadline are cut off. The node
        stays drained until DELETE, /v1/leave or SIGTERM. Calling this again during a drain only changes the deadline.
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                timeout: {type: string, description: "at most 24h; default is drain.timeout", example: 30s}
      responses:
        "202": {$ref: "#/components/responses/drain"}
        "400": {$ref: "#/components/responses/problem"}
        "409": {$ref: "#/components/responses/problem"}
        "413": {$ref: "#/components/responses/problem"}
    delete:
      tags: [operation]
      summary: Return to the ring
      responses:
        "204": {description: Evicted; the other members learn of it through gossip}
        "409": {$ref: "#/components/responses/problem"}
  /v1/leave:
    post:
      tags: [operation]
      summary: Drain, leave the cluster and shut down
      description: "Like SIGTERM. It cannot be cancelled, and repeating it changes nothing."
      parameters:
        - name: wait
          in: query
          required: false
          description: "time for requests in flight to finish, at most 24h; default is drain.timeout"
          schema: {type: string, example: 30s}
      responses:
        "202": {$ref: "#/components/responses/drain"}
        "400": {$ref: "#/components/responses/problem"}
  /v1/cluster:
    get:
      tags: [members]
      summary: List the members with their own reports
      description: >-
        Asks every alive, suspect or draining member, and waits up to one second for each. A member that doesn't
        respond has no report. Compare two responses to work out the traffic in between.
      responses:
        "200":
          description: All members that this node knows
          content: {application/json: {schema: {$ref: "#/components/schemas/Cluster"}}}
  /v1/partitions:
    get:
      tags: [members]
      summary: Check whether all members see the same cluster
      description: >-
        Asks every alive or suspect member for the checksum of its member list, and waits up to one second for each.
        Checksums differ briefly during a change, so only lasting differences matter.
      responses:
        "200":
          description: Members in groups of equal checksums, the largest first
          content: {application/json: {schema: {$ref: "#/components/schemas/Partitions"}}}
  /v1/join:
    post:
      tags: [members]
      summary: Merge this node's cluster with that of the given peers
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [peers]
              properties:
                peers:
                  type: array
                  minItems: 1
                  maxItems: 64
                  items: {type: string, description: "written as in join.seeds", example: "10.0.0.5:7601"}
      responses:
        "200":
          description: The result for each peer, with one entry per address that a name resolves to
          content: {application/json: {schema: {$ref: "#/components/schemas/Joined"}}}
        "400": {$ref: "#/components/responses/problem"}
        "409": {$ref: "#/components/responses/problem"}
        "413": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
  /v1/heal:
    post:
      tags: [members]
      summary: "Search the seeds for a lost partition, and merge with it"
      responses:
        "202":
          description: The members of other partitions that were reached; gossip completes the merge
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [reached]
                properties:
                  reached: {type: array, items: {type: string}}
        "409": {$ref: "#/components/responses/problem"}
        "503": {$ref: "#/components/responses/problem_later"}
  /v1/reap:
    post:
      tags: [members]
      summary: Forget every faulty member
      responses:
        "202":
          description: How many members were removed; gossip tells the others
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [reaped]
                properties:
                  reaped: {type: integer}
  /v1/config:
    get:
      tags: [operation]
      summary: Show the current configuration
      description: >-
        Sections and options as in the file. Secrets appear only as the names of their files; the query of a
        webhook's url is masked.
      responses:
        "200":
          description: Every option
          content: {application/json: {schema: {type: object}}}
  /v1/reload:
    post:
      tags: [operation]
      summary: Reload the configuration
      description: >-
        Works like SIGHUP. It rereads the file, environment and flags, reopens logs, and reloads keys and tokens. If
        anything is invalid, the configuration stays unchanged.
      responses:
        "200":
          description: What has changed
          content: {application/json: {schema: {$ref: "#/components/schemas/Reloaded"}}}
        "422": {$ref: "#/components/responses/problem"}
  /v1/log-level:
    put:
      tags: [operation]
      summary: Set the log level until the next reload or restart
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [level]
              properties:
                level: {$ref: "#/components/schemas/LogLevel"}
      responses:
        "200":
          description: The new level and the previous one
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [level, before]
                properties:
                  level: {$ref: "#/components/schemas/LogLevel"}
                  before: {$ref: "#/components/schemas/LogLevel"}
        "400": {$ref: "#/components/responses/problem"}
        "413": {$ref: "#/components/responses/problem"}
        "422": {$ref: "#/components/responses/problem"}
  /v1/keyring:
    get:
      tags: [operation]
      summary: List each member's cluster keys
      description: >-
        A key is identified by the first 8 hex digits of the SHA-256 of its 32 bytes. All keyring requests need the
        role ops. Members are asked over TLS, including those that have left, but a member that has left is omitted if
        it doesn't respond.
      responses:
        "200": {$ref: "#/components/responses/keyring"}
        "207": {$ref: "#/components/responses/keyring_in_part"}
        "409": {$ref: "#/components/responses/problem"}
    post:
      tags: [operation]
      summary: Install a cluster key on all members, so that they accept it
      description: >-
        Repeating the request installs the key wherever it is missing. Because the body is a secret, it is only
        accepted on a unix socket or a loopback listener; elsewhere you get 403 forbidden.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [key]
              properties:
                key: {type: string, pattern: "^[0-9a-fA-F]{64}$", description: as `ringside keygen` writes it}
      responses:
        "200": {$ref: "#/components/responses/keyring"}
        "207": {$ref: "#/components/responses/keyring_in_part"}
        "409": {$ref: "#/components/responses/problem"}
        "400": {$ref: "#/components/responses/problem"}
        "413": {$ref: "#/components/responses/problem"}
  /v1/keyring/primary:
    put:
      tags: [operation]
      summary: Switch outgoing connections to another key that all members have
      description: You get 409 if any member lacks the key or doesn't respond, and errors lists those members.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [id]
              properties:
                id: {$ref: "#/components/schemas/KeyId"}
      responses:
        "200": {$ref: "#/components/responses/keyring"}
        "207": {$ref: "#/components/responses/keyring_in_part"}
        "409": {$ref: "#/components/responses/problem"}
        "400": {$ref: "#/components/responses/problem"}
        "413": {$ref: "#/components/responses/problem"}
  /v1/keyring/{id}:
    delete:
      tags: [operation]
      summary: Remove a cluster key from all members
      description: >-
        You get 409 if any member still uses the key for outgoing connections, doesn't respond, or lacks the key that
        the others use, and errors lists those members. Open connections aren't affected.
      parameters:
        - {name: id, in: path, required: true, schema: {$ref: "#/components/schemas/KeyId"}}
      responses:
        "200": {$ref: "#/components/responses/keyring"}
        "207": {$ref: "#/components/responses/keyring_in_part"}
        "409": {$ref: "#/components/responses/problem"}
        "400": {$ref: "#/components/responses/problem"}
  /v1/livez: &livez
    get:
      tags: [operation]
      summary: Check that the process is running
      responses:
        "204": {description: The check passed}
  /livez: *livez
  /v1/readyz: &readyz
    get:
      tags: [operation]
      summary: >-
        Check that the node has joined and isn't leaving, its name is unique, and its app is up (unless
        app.health.required is false)
      responses:
        "204": {description: The check passed}
        "503": {$ref: "#/components/responses/not_ready"}
  /readyz: *readyz
  /v1/outboundz: &outboundz
    get:
      tags: [operation]
      summary: Check that the app can send calls through this node, which a leaving node still allows
      responses:
        "204": {description: The check passed}
        "503": {$ref: "#/components/responses/not_ready"}
  /outboundz: *outboundz
  /metrics:
    get:
      tags: [operation]
      summary: All metrics, in Prometheus' text format
      responses:
        "200": {description: One line for each value, content: {text/plain: {schema: {type: string}}}}
  /ui:
    get:
      tags: [operation]
      summary: The web UI
      description: >-
        Shows the cluster, a key's owner, keys with state and recent events. The page itself is public because it
        contains no data. Its script calls this API, and asks you for a token if one is needed.
      security: []
      responses:
        "200":
          description: The page
          headers:
            Cache-Control: {$ref: "#/components/headers/cache_control"}
            Content-Security-Policy: {description: "allows only the page's own script and style, and calls to this API", schema: {type: string}}
            Referrer-Policy: {schema: {type: string}}
            X-Content-Type-Options: {schema: {type: string}}
          content: {text/html: {schema: {type: string}}}
  /openapi.json:
    get:
      tags: [operation]
      summary: This document
      responses:
        "200": {description: OpenAPI 3.0, content: {application/json: {schema: {type: object}}}}
  /:
    get:
      tags: [operation]
      summary: A human-readable overview of this API
      responses:
        "200": {description: A short list, content: {text/plain: {schema: {type: string}}}}

components:
  securitySchemes:
    bearer: {type: http, scheme: bearer}
    token: {type: apiKey, in: header, name: Ringside-Token}
  parameters:
    key_path:
      {name: key, in: path, required: true, description: "1 to 4096 bytes, percent-encoded", schema: {type: string, minLength: 1}}
    call_chain:
      name: Ringside-Call-Chain
      in: header
      description: Copy this from the request that the app is serving, and send the call to the ringside that delivered that request
      schema: {type: string}
    key_header:
      name: Ringside-Key
      in: header
      required: true
      description: The key, literal bytes
      schema: {type: string, minLength: 1, maxLength: 4096}
    path: {name: path, in: path, required: true, description: The path in the app; may contain slashes, schema: {type: string}}
    timeout:
      name: Ringside-Timeout
      in: header
      description: >-
        How long to wait for the response headers, such as "800ms" or "1m30s". Overrides forward.timeout. A negative
        duration means 1 ms
      schema: {type: string}
    retry:
      name: Ringside-Retry
      in: header
      description: "Maximum number of retries of a request that may have been executed, up to forward.retry.max"
      schema: {type: integer, minimum: 0}
    place:
      name: Ringside-Route
      in: header
      description: >-
        Which app gets the request. With owner, it goes to the app of the key's owner. With local-only, it goes to
        this node's app if this node owns the key, and gets 421 not_owner otherwise. With prefer-local, it goes to
        this node's app whenever that is up, so the key no longer has a single owner; if state.store is set, this
        behaves like owner.
      schema: {type: string, enum: [owner, local-only, prefer-local], default: owner}
    check:
      name: Ringside-Check
      in: header
      description: >-
        What the receiving node checks, overriding forward.check. With key, it checks that it owns the key, with view
        that its ring matches the sender's, and with none nothing.
      schema: {type: string, enum: [key, view, none]}
    app:
      name: Ringside-App
      in: header
      description: The name of the app that the request is for; 404 unknown_app if this node's app has a different name
      schema: {type: string, minLength: 1}
    idempotency_key:
      name: Idempotency-Key
      in: header
      description: >-
        Makes it safe to retry a method that isn't idempotent. With state.store, a retry gets the stored response of
        the first request, and a new idempotency key gets 429 `idempotency_full` once the key has reached
        state.idempotency_max_per_key. Without state.store, the app has to detect retries itself
      schema: {type: string}
    request_id:
      {name: X-Request-Id, in: header, description: "Passed on unchanged, and returned in request_id of problems", schema: {type: string}}
    n:
      name: n
      in: query
      description: how many distinct owners to name, in ring order
      schema: {type: integer, minimum: 1, maximum: 4096, default: 1}
    known_index:
      name: index
      in: query
      description: The Ringside-Index of an earlier response. The request waits until this node's index differs from it
      schema: {type: integer, minimum: 0}
    wait:
      name: wait
      in: query
      description: "Longest time to wait, like \"45s\", at most 10 minutes"
      schema: {type: string, default: 30s}
    explain: {name: explain, in: query, description: also explain the result, schema: {type: boolean, default: false}}
    at:
      name: at
      in: query
      description: >-
        Looks up the owner at an earlier time, given as a duration before now, such as 10m, or an RFC 3339 time. Each
        member remembers the last 2,048 arrivals and departures on its ring. All members are asked, and the majority
        decides. If no record goes back that far, you get 404 not_found with the earliest known time.
      schema: {type: string, example: 10m}

  headers:
    index:
      description: Increases whenever what this node reports changes, even across restarts, unless its clock is set back
      schema: {type: integer}
    cache_control: {description: no-store, schema: {type: string}}
    owner: {description: Name of the key's owner, schema: {type: string}}
    served_by: {description: "Name of the node whose app responded, or that reported the problem", schema: {type: string}}
    hops: {description: Number of times the request was forwarded between nodes; 0 if the first node's own app responded, schema: {type: integer}}
    attempts: {description: Number of attempts to deliver the request, schema: {type: integer}}
    error: {description: The error code; only present on responses that ringside generated itself, schema: {$ref: "#/components/schemas/Code"}}
    executed:
      description: Whether an app may have executed the request. It equals executed in the body, which a response to HEAD doesn't have
      schema: {type: string, enum: ["no", maybe]}
    should_retry:
      description: "If the request may have been executed, and has neither an idempotent method nor an Idempotency-Key"
      schema: {type: string, enum: ["false"]}
    retry_after: {description: Seconds to wait before retrying, schema: {type: integer}}
    request_id: {description: Id of the request; generated by the first node if it had none, schema: {type: string}}
    server_timing: {description: "How long the app and each node on the way took, with observability.server_timing", schema: {type: string}}
    stream_next_offset: {description: Where the next read of the stream begins, schema: {type: string}}
    stream_closed: {description: "The stream is closed, and ends at Stream-Next-Offset", schema: {type: boolean}}
    allow: {description: The methods that the path allows, schema: {type: string}}

  requestBodies:
    any: {description: Passed on unchanged, content: {"*/*": {schema: {}}}}

  responses:
    keyring:
      description: Every member responded and succeeded
      content: {application/json: {schema: {$ref: "#/components/schemas/Keyring"}}}
    keyring_in_part:
      description: Some members failed; their rows have the reason
      content: {application/json: {schema: {$ref: "#/components/schemas/Keyring"}}}
    from_app:
      description: The app's own response, passed on unchanged
      headers:
        Ringside-Owner: {$ref: "#/components/headers/owner"}
        Ringside-Served-By: {$ref: "#/components/headers/served_by"}
        Ringside-Hops: {$ref: "#/components/headers/hops"}
        Ringside-Forward-Attempts: {$ref: "#/components/headers/attempts"}
        X-Request-Id: {$ref: "#/components/headers/request_id"}
        Server-Timing: {$ref: "#/components/headers/server_timing"}
      content: {"*/*": {schema: {}}}
    problem:
      description: Generated by ringside; executed says whether an app may have executed the request
      headers:
        Ringside-Error: {$ref: "#/components/headers/error"}
        Ringside-Executed: {$ref: "#/components/headers/executed"}
        Ringside-Served-By: {$ref: "#/components/headers/served_by"}
        X-Request-Id: {$ref: "#/components/headers/request_id"}
        X-Should-Retry: {$ref: "#/components/headers/should_retry"}
        Allow: {$ref: "#/components/headers/allow"}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    problem_later:
      description: Generated by ringside; if it has Retry-After, you can retry after that many seconds
      headers:
        Ringside-Error: {$ref: "#/components/headers/error"}
        Ringside-Executed: {$ref: "#/components/headers/executed"}
        Ringside-Served-By: {$ref: "#/components/headers/served_by"}
        X-Request-Id: {$ref: "#/components/headers/request_id"}
        X-Should-Retry: {$ref: "#/components/headers/should_retry"}
        Retry-After: {$ref: "#/components/headers/retry_after"}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    drain:
      description: Progress of the drain
      headers:
        Ringside-Index: {$ref: "#/components/headers/index"}
      content: {application/json: {schema: {$ref: "#/components/schemas/Drain"}}}
    not_ready:
      description: "Not ready, with the reasons"
      headers:
        Ringside-Error: {$ref: "#/components/headers/error"}
        Ringside-Executed: {$ref: "#/components/headers/executed"}
        Retry-After: {$ref: "#/components/headers/retry_after"}
      content: {application/json: {schema: {$ref: "#/components/schemas/NotReady"}}}

  schemas:
    Hash: {type: string, pattern: "^0x[0-9a-f]{8}$"}
    Labels: {type: object, additionalProperties: {type: string}}
    KeyEncoding: {type: string, enum: [percent]}
    Status: {type: string, enum: [alive, suspect, faulty, leave, tombstone]}
    Phase: {type: string, enum: [joining, ready, draining]}
    LogLevel: {type: string, enum: [trace, debug, info, warn, error]}
    SettingChanges:
      type: array
      items:
        type: object
        additionalProperties: false
        required: [option, from, to, origin]
        properties:
          option: {type: string}
          from: {type: string, description: the previous value}
          to: {type: string}
          origin: {type: string, description: where the new value is set}
    Reloaded:
      type: object
      additionalProperties: false
      required: [applied, needs_restart]
      properties:
        applied: {$ref: "#/components/schemas/SettingChanges"}
        needs_restart: {$ref: "#/components/schemas/SettingChanges"}
    KeyId: {type: string, pattern: "^[0-9a-f]{8}$"}
    Keyring:
      type: object
      additionalProperties: false
      required: [nodes]
      properties:
        nodes:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [name, address, ok]
            properties:
              name: {type: string}
              address: {type: string}
              ok: {type: boolean}
              primary: {$ref: "#/components/schemas/KeyId"}
              keys: {type: array, items: {$ref: "#/components/schemas/KeyId"}, description: all keys that it accepts}
              reason: {type: string, description: "present if not ok; \"not a ringside\" for a Ringpop node"}
    Partitions:
      type: object
      additionalProperties: false
      required: [agree, groups, silent]
      properties:
        agree: {type: boolean, description: all members that responded have the same checksum}
        settings:
          type: array
          description: a sentence for each setting that keeps a member out of the ring; missing if there is none
          items: {type: string}
        groups:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [checksum, members]
            properties:
              checksum: {$ref: "#/components/schemas/Hash"}
              members: {type: array, items: {type: string}}
        silent: {type: array, items: {type: string}, description: the members that did not respond}
    Joined:
      type: object
      additionalProperties: false
      required: [peers]
      properties:
        peers:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [peer, joined]
            properties:
              peer: {type: string}
              joined: {type: boolean, description: whether it is a member that this node can reach}
              error: {type: string}
    Drain:
      type: object
      additionalProperties: false
      required: [state, leaving, in_flight, streams, share]
      properties:
        state:
          type: string
          enum: [none, preparing, announcing, finishing, drained, departing]
          description: >-
            While preparing, the app has been told that it will lose its keys, and keeps them until it responds. While
            announcing, gossip tells the other members and all requests are still served. While finishing, requests at
            the app complete. Once drained, nothing is in flight. While departing, the process is shutting down and
            accepts nothing new.
        leaving: {type: boolean, description: the process exits once the node has drained}
        since: {type: string, format: date-time}
        deadline: {type: string, format: date-time, description: anything still running at this time is cut off}
        left: {type: string, description: time left until the deadline}
        cut: {type: integer, description: requests and streams that were cut off at the deadline; omitted if there were none}
        in_flight: {type: integer, description: "requests and calls that are at this node's app or waiting for it, excluding streams"}
        streams: {type: integer, description: requests and calls whose response has been running for more than a second}
        sessions: {type: integer, description: "active sessions at this node's app, with a request within the last minute; a drain waits for them"}
        share: {type: number, description: "fraction of the hash space that this node still owns by its own ring"}
    MemberApp:
      type: string
      enum: [up, down, none, unknown]
      description: >-
        Whether the member's app is up, as the member says. With down and none the member is not in the ring,
        and Ringpop's tools show it as leave.
    AppState:
      type: string
      enum: [none, starting, up, restarting, down]
      description: >-
        restarting means that the app has been down for less than app.grace and requests are waiting; down means that
        its keys have moved to other members
    App:
      type: object
      additionalProperties: false
      required: [address, state, protocol, in_ring, grace, health]
      properties:
        id: {type: string, description: "as registered, else as configured (app.id)"}
        address: {type: string, nullable: true, description: null when this node has no app}
        state: {$ref: "#/components/schemas/AppState"}
        since: {type: string, format: date-time}
        reason: {type: string, description: why the last probe failed}
        origin: {type: string, description: "the site that ringside's own requests appear to come from (app.origin)"}
        protocol: {type: string, enum: [http1, tchannel, h2c]}
        in_ring: {type: boolean}
        grace: {type: string}
        health:
          type: object
          additionalProperties: false
          required: [path, check, interval, timeout, fail, pass, required]
          properties:
            path: {type: string, description: empty if any response to GET / counts as healthy}
            check: {type: string, enum: [response, connection], description: what counts as a successful probe}
            interval: {type: string}
            timeout: {type: string}
            fail: {type: integer}
            pass: {type: integer}
            required: {type: boolean, description: whether this node is in the ring only while the app is up}
    Share: {type: number, minimum: 0, maximum: 1, description: of the hash space}
    Owner:
      type: object
      additionalProperties: false
      required: [name, address, labels]
      properties:
        name: {type: string}
        address: {type: string}
        labels: {$ref: "#/components/schemas/Labels"}
    Lookup:
      type: object
      additionalProperties: false
      required: [key, hash, owner, owners, local, version, checksum]
      properties:
        key: {type: string}
        key_encoding: {$ref: "#/components/schemas/KeyEncoding"}
        hash: {$ref: "#/components/schemas/Hash"}
        owner: {$ref: "#/components/schemas/Owner"}
        owners: {type: array, items: {$ref: "#/components/schemas/Owner"}}
        local: {type: boolean, description: this node is the owner}
        pinned_to: {type: string, description: "the member that the key is pinned to (`pin`, `learn`), if this node knows of one other than the owner. Only that member knows whether the pin has expired"}
        version: {type: integer, description: "the ring's version, counted by this node since it started"}
        checksum: {$ref: "#/components/schemas/Hash"}
        explain: {$ref: "#/components/schemas/Explanation"}
    PastOwner:
      type: object
      additionalProperties: false
      required: [key, hash, at, node, known_since, owner, may_be_pinned, changes, disagreeing, more]
      properties:
        key: {type: string}
        key_encoding: {$ref: "#/components/schemas/KeyEncoding"}
        hash: {$ref: "#/components/schemas/Hash"}
        at: {type: string, format: date-time}
        node: {type: string, description: the member whose record this is}
        known_since: {type: string, format: date-time, description: the start of that record}
        owner: {type: string, nullable: true, description: null if the ring was empty}
        may_be_pinned: {type: boolean, description: "a route has `pin`, so the key may have been pinned to another member; pins are not recorded"}
        changes:
          type: array
          description: "the change that gave the key to that owner, if it is on record, and up to 32 later ones; the oldest first"
          items:
            type: object
            additionalProperties: false
            required: [at, from, to, cause]
            properties:
              at: {type: string, format: date-time}
              from: {type: string, nullable: true}
              to: {type: string, nullable: true}
              cause: {type: string, description: 'in words, such as "b joined" or "b failed"'}
        disagreeing:
          type: array
          description: the members whose records name a different owner, for example after a network partition
          items: {type: object, required: [node, owner], properties: {node: {type: string}, owner: {type: string, nullable: true}}}
        more: {type: integer, minimum: 0, description: number of later changes that are left out}
    RecentTurn:
      type: object
      additionalProperties: false
      required: [at, kind, method, path, status, took_ms, waited_ms, node, version, changed, request_id]
      properties:
        at: {type: string, format: date-time, description: when it ended}
        kind:
          type: string
          enum: [request, message, alarm, socket_open, socket_message, socket_close, socket_resume, call]
          description: >-
            call means an API call that made a change outside a turn, such as a PUT to /v1/state, or a change to a
            Dapr actor's state or reminders
        method: {type: string}
        path: {type: string, description: "the first 72 bytes, without the query"}
        status: {type: integer, nullable: true, description: null if no response came}
        error: {type: string, description: "the code of the error that ringside gave the client; `status` may be that of the app's later response"}
        replayed: {type: boolean, enum: [true], description: the client got a stored response}
        took_ms: {type: number, minimum: 0, description: the whole time at this member}
        waited_ms: {type: number, minimum: 0, description: the part of it in which the request waited for the key's turn or for the app}
        node: {type: string, description: the member that served it}
        version:
          type: string
          nullable: true
          example: 17-a3f9c1
          description: >-
            The version that the turn set or, if it set none, the one it saw. Numbers can skip. It is null if the
            version is unknown or the key has no value.
        changed: {type: boolean, nullable: true, description: whether the turn changed the value; null if the request ended before the store responded}
        request_id: {type: string, description: the first 36 bytes}
        failed: {type: boolean, enum: [true], description: "it was sent to the app and ended with an error. For a job, an alarm or a socket event, that is any status but a 2xx"}
        trigger: {$ref: "#/components/schemas/TurnLink"}
        effects: {type: array, items: {$ref: "#/components/schemas/TurnLink"}, description: the first effects that it committed}
        effects_omitted: {type: integer, minimum: 1, description: how many more it committed}
        response: {type: string, description: "if it failed: the first 512 bytes of the app's response, or the detail of ringside's error"}
        count: {type: integer, minimum: 1, description: "only in `failed_turns`: how many turns failed in this way. The other fields describe the last one"}
        first_at: {type: string, format: date-time, description: "only in `failed_turns`: when the first of them ended"}
        key: {type: string, description: only from /v1/failed-turns}
        key_encoding: {$ref: "#/components/schemas/KeyEncoding"}
        key_truncated: {type: boolean, enum: [true]}
    FailedTurns:
      type: object
      additionalProperties: false
      required: [failed_turns, silent]
      properties:
        failed_turns: {type: array, items: {$ref: "#/components/schemas/RecentTurn"}}
        silent: {type: array, items: {type: string}, description: names of the members that did not respond}
    TurnLink:
      type: object
      description: A turn's trigger, or one of its effects
      additionalProperties: false
      required: [kind]
      properties:
        kind:
          type: string
          description: >-
            A trigger is client, handler, job, schedule, alarm, socket or ringside. An effect is send, cancel, retry, alarm,
            cancel_alarm, put_item, delete_item, delete_items, create_stream, append, close_stream, delete_stream,
            send_to_socket, broadcast or disconnect. More kinds may be added
        key: {type: string, description: "the key that sent the message, or that it was sent to"}
        key_encoding: {$ref: "#/components/schemas/KeyEncoding"}
        key_truncated: {type: boolean, enum: [true], description: "the key has 200 bytes or more, and only those are shown"}
        name: {type: string, description: "a client's address, a schedule's interval or cron expression, a message's path, an alarm's time, or the name of an item or stream"}
        id: {type: string, description: "that of a message or a socket. All runs of a schedule share the last 16 digits"}
    KeyActivity:
      type: object
      additionalProperties: false
      required: [key, hash, owner, pinned_to, alarm, waiting, running, recent, requests, turns, failed_turns, details, silent]
      properties:
        key: {type: string}
        key_encoding: {$ref: "#/components/schemas/KeyEncoding"}
        hash: {$ref: "#/components/schemas/Hash"}
        owner: {type: string, nullable: true, description: null if the ring is empty}
        pinned_to: {type: string, nullable: true, description: "the member that the key is pinned to (`pin`, `learn`)"}
        alarm: {type: string, format: date-time, nullable: true, description: when its alarm is due}
        alarm_error: {type: string, description: why the alarm is unknown; only present if the store did not respond}
        waiting: {type: integer, minimum: 0, description: requests that wait for the key's turn or for the app}
        running: {type: integer, minimum: 0}
        recent: {$ref: "#/components/schemas/SlowKey"}
        requests:
          type: array
          description: "the open requests, the oldest first; at most 20 of each member"
          items:
            type: object
            additionalProperties: false
            required: [node, request_id, method, path, step, age_ms, step_ms]
            properties:
              node: {type: string}
              request_id: {type: string}
              method: {type: string}
              path: {type: string, description: without the query}
              step:
                type: string
                enum: [body, turn, queue, app, commit, response]
                description: >-
                  What the request is doing. It is waiting for its own body (body), for the key's turn or state
                  (turn), or for a slot of app.max_concurrency or a restarting app (queue). After that, the app is
                  handling it (app), its response is waiting for the store (commit), or the body, stream or WebSocket
                  is being passed on (response)
              age_ms: {type: number, minimum: 0}
              step_ms: {type: number, minimum: 0, description: time in this step}
        turns:
          type: array
          description: "the newest 32 reads (GET, HEAD) and the newest 32 others that members have in memory, the newest first"
          items: {$ref: "#/components/schemas/RecentTurn"}
        failed_turns:
          type: array
          description: "the newest 16 failures, the newest first. Identical ones on the same member share an entry"
          items: {$ref: "#/components/schemas/RecentTurn"}
        details: {type: boolean, description: "whether turns include `trigger`, `effects` and `response`, which need the role app"}
        silent: {type: array, items: {type: string}, description: names of the members that did not respond}
    Owners:
      type: object
      additionalProperties: false
      required: [key, hash, agree, nodes]
      properties:
        key: {type: string}
        hash: {$ref: "#/components/schemas/Hash"}
        agree: {type: boolean, description: all members that responded name the same owner}
        nodes:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [name, address]
            properties:
              name: {type: string, description: the name of the member that was asked}
              address: {type: string}
              owner: {type: string, description: "its name, as this node knows it, else its address"}
              owner_address: {type: string}
              version: {type: integer, description: "version of that member's ring, counted by the member; missing for Ringpop nodes"}
              checksum: {$ref: "#/components/schemas/Hash"}
              error: {type: string, description: why it named no owner}
    Explanation:
      type: object
      additionalProperties: false
      required: [position, points, why, around, walk, not_in_ring, shares]
      properties:
        position: {type: integer, description: index of the point that decides}
        points: {type: integer, description: in the whole ring}
        why: {type: string}
        around: {type: array, items: {$ref: "#/components/schemas/PointAt"}}
        walk:
          type: array
          description: the point at which each further owner is found
          items: {$ref: "#/components/schemas/PointAt"}
        not_in_ring:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [name, address, status, app]
            properties:
              name: {type: string}
              address: {type: string}
              status: {$ref: "#/components/schemas/Status"}
              app: {$ref: "#/components/schemas/MemberApp"}
        shares: {type: object, additionalProperties: {$ref: "#/components/schemas/Share"}}
    PointAt:
      type: object
      additionalProperties: false
      required: [position, hash, member]
      properties:
        position: {type: integer}
        hash: {$ref: "#/components/schemas/Hash"}
        member: {type: string}
    LookupMany:
      type: object
      required: [keys]
      properties:
        keys: {type: array, maxItems: 10000, items: {type: string}}
        key_encoding: {$ref: "#/components/schemas/KeyEncoding"}
        n: {type: integer, minimum: 1, maximum: 8, default: 1}
    ByOwner:
      type: object
      additionalProperties: false
      required: [by_owner, version, checksum]
      properties:
        by_owner:
          type: object
          description: "keys by the name of their owner, written as in the request"
          additionalProperties: {type: array, items: {type: string}}
        key_encoding: {$ref: "#/components/schemas/KeyEncoding"}
        version: {type: integer}
        checksum: {$ref: "#/components/schemas/Hash"}
    Ring:
      type: object
      additionalProperties: false
      required: [version, checksum, hash, identity, points, members]
      properties:
        version: {type: integer}
        checksum: {$ref: "#/components/schemas/Hash"}
        hash: {type: string, enum: [farmhash-fingerprint32]}
        identity: {type: string, enum: [name, address], description: what is hashed}
        points: {type: integer, description: points of each member}
        members:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [name, address, weight, share]
            properties:
              name: {type: string}
              address: {type: string}
              weight: {type: integer}
              share: {$ref: "#/components/schemas/Share"}
        replica_checksum: {$ref: "#/components/schemas/Hash"}
        point_list:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [hash, member]
            properties:
              hash: {$ref: "#/components/schemas/Hash"}
              member: {type: string}
    Range:
      type: object
      additionalProperties: false
      required: [from, to]
      description: "A range of hashes, both ends included; one that wraps around the end of the hash space is given as two"
      properties:
        from: {$ref: "#/components/schemas/Hash"}
        to: {$ref: "#/components/schemas/Hash"}
    Owned:
      type: object
      additionalProperties: false
      required: [node, address, version, checksum, hashes, share, ranges]
      properties:
        node: {type: string}
        address: {type: string}
        version: {type: integer}
        checksum: {$ref: "#/components/schemas/Hash"}
        hashes: {type: integer, description: "the number of hashes, out of 4294967296"}
        share: {$ref: "#/components/schemas/Share"}
        ranges: {type: array, items: {$ref: "#/components/schemas/Range"}}
    Change:
      type: object
      additionalProperties: false
      properties:
        add:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [name]
            properties:
              name: {type: string, description: "what the ring hashes; with ring.identity address, the address"}
              address: {type: string, description: only decides who owns a hash at which two members have a point}
              weight: {type: integer, minimum: 1, maximum: 256, description: "factor for the number of points, at most 256 in total"}
        remove: {type: array, items: {type: string}, description: names or addresses}
    Plan:
      type: object
      additionalProperties: false
      required: [version, checksum, moved, moves, members]
      properties:
        version: {type: integer, description: of the ring that would be changed}
        checksum: {$ref: "#/components/schemas/Hash"}
        moved:
          type: object
          additionalProperties: false
          required: [hashes, fraction]
          properties:
            hashes: {type: integer, description: "the number of hashes, out of 4294967296"}
            fraction: {$ref: "#/components/schemas/Share"}
        moves:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [from, to, hashes, fraction]
            properties:
              from: {type: string, nullable: true, description: null when nobody owned them}
              to: {type: string, nullable: true, description: null when nobody would own them}
              hashes: {type: integer}
              fraction: {$ref: "#/components/schemas/Share"}
        members:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [name, before, after]
            properties:
              name: {type: string}
              before: {$ref: "#/components/schemas/Share"}
              after: {$ref: "#/components/schemas/Share"}
    Scatter:
      type: object
      description: If you give neither keys nor label, all apps in the ring are asked
      additionalProperties: false
      required: [path]
      properties:
        path: {type: string, example: /online}
        method: {type: string, default: GET}
        headers: {type: object, additionalProperties: {type: string}}
        body: {type: string}
        timeout: {type: string, default: 10s, description: how long to wait for all responses}
        min_coverage: {type: integer, minimum: 0, default: 0, description: "the response starts once this many apps have started to respond, and is 504 if they don't. More than 64 only works with responses smaller than 240 KiB"}
        keys: {type: array, maxItems: 10000, items: {type: string}, description: the owner of each key is asked}
        key_encoding: {type: string, enum: [percent]}
        label: {type: string, example: zone=eu, description: only members with this label are asked}
    ScatterLine:
      type: object
      additionalProperties: false
      properties:
        member: {type: string}
        key: {type: string, description: if keys were asked for}
        key_encoding: {type: string, enum: [percent]}
        status: {type: integer}
        type: {type: string, description: the media type of the body}
        body: {type: string, description: "the body, if it is text"}
        body_base64: {type: string, description: "the body, if it is not text"}
        cut: {type: boolean, description: the body was incomplete}
        error: {$ref: "#/components/schemas/Code"}
        detail: {type: string, description: why no app responded}
        coverage: {type: string, example: 47/50, description: in the last line}
        answered: {type: integer}
        asked: {type: integer}
    StateKeys:
      type: object
      additionalProperties: false
      description: Has either keys or answered
      properties:
        answered:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [key]
            properties:
              key: {type: string}
              key_encoding: {type: string, enum: [percent]}
        keys:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [key, version, bytes, changed]
            properties:
              key: {type: string}
              key_encoding: {type: string, enum: [percent]}
              version: {type: string, example: 17-a3f9c1}
              bytes: {type: integer}
              changed: {type: string, format: date-time, description: "the last write of any part of the key, such as its value, alarm or outbox"}
              value: {type: string, description: "only with `values`, and if the key has one"}
              value_encoding: {type: string, enum: [base64], description: only if the value is not UTF-8}
              type: {type: string, description: the media type of the value}
              expires: {type: string, format: date-time, description: when the value is deleted unless it changes}
              alarm: {type: string, format: date-time, description: when the app gets a request for the key}
        next: {type: string, description: a page with this may be short or empty, example: "/v1/state?prefix=user%3A&limit=1000&after=user%3A42"}
    StateAlarms:
      type: object
      additionalProperties: false
      required: [alarms]
      properties:
        alarms:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [key, due]
            properties:
              key: {type: string}
              key_encoding: {type: string, enum: [percent]}
              due: {type: string, format: date-time}
        next: {type: string, example: "/v1/alarms?limit=1000&after=2025-01-02T03%3A04%3A05.678Zuser%3A42"}
    Erased:
      type: object
      additionalProperties: false
      required: [messages]
      properties:
        messages: {type: integer, minimum: 1, description: the number of messages that were erased}
    ItemName:
      type: string
      minLength: 1
      description: "UTF-8 without NUL, of at most 1024 bytes. The name and the percent-encoded key are limited to 2600 bytes together"
    Items:
      type: object
      additionalProperties: false
      required: [items]
      properties:
        items:
          type: array
          items:
            type: object
            description: "Has exactly one of json, text, base64 and bytes"
            additionalProperties: false
            required: [name, type]
            properties:
              name: {$ref: "#/components/schemas/ItemName"}
              type: {type: string, description: its media type}
              json: {nullable: true, description: "the content, embedded verbatim, if its type is JSON and it is valid JSON with no number beyond the range of a double"}
              text: {type: string, description: "the content, if its type is text/* and it is valid UTF-8 with at most 10% control characters other than tab, CR and LF"}
              base64: {type: string, format: byte, description: any other content}
              bytes: {type: integer, minimum: 0, description: "the size of the content, with names_only"}
        next:
          type: string
          nullable: true
          description: "Links to the next page, or is null on the last one. A page with a link may be short, but is never empty. The link drops the start (or with reverse, the end) that its `after` makes redundant. A read by name has no such field"
          example: "/v1/items/board?prefix=shape%2F&after=shape%2F17"
    ItemCount:
      type: object
      additionalProperties: false
      required: [count]
      properties:
        count: {type: integer, minimum: 0}
    ItemChange:
      description: The same objects are also effects, which the app can return in Ringside-Effects
      oneOf:
        - type: object
          description: "Creates or replaces an item. Give its content in one of json, text and base64"
          additionalProperties: false
          required: [put]
          properties:
            put: {$ref: "#/components/schemas/ItemName"}
            json: {nullable: true}
            text: {type: string}
            base64: {type: string, format: byte}
            type: {type: string, maxLength: 256, description: "the media type, if it isn't the default for that kind of content"}
        - type: object
          description: "Deletes an item, if it exists"
          additionalProperties: false
          required: [delete]
          properties:
            delete: {$ref: "#/components/schemas/ItemName"}
        - type: object
          description: Deletes the items that match all the given fields. An empty prefix matches every item
          additionalProperties: false
          required: [delete_range]
          properties:
            delete_range:
              type: object
              additionalProperties: false
              minProperties: 1
              properties:
                prefix: {type: string}
                start: {type: string, description: inclusive}
                end: {type: string, minLength: 1, description: exclusive}
    MessageSent:
      type: object
      additionalProperties: false
      required: [key, id]
      properties:
        key: {type: string, description: the key whose outbox has the message}
        key_encoding: {type: string, enum: [percent]}
        id: {type: string, pattern: "^[0-9a-f]{32}$"}
    Message:
      type: object
      additionalProperties: false
      required: [key, id, receiver, state]
      properties:
        key: {type: string, description: the key whose outbox has the message}
        key_encoding: {type: string, enum: [percent]}
        id: {type: string, pattern: "^[0-9a-f]{32}$"}
        delivered_as: {type: string, description: "the Ringside-Message-Id of a run that has left its schedule, such as a dead letter. API calls need `id`"}
        receiver: {type: string}
        receiver_encoding: {type: string, enum: [percent]}
        state: {type: string, enum: [waiting, running, paused, failing, dead]}
        path: {type: string, description: "includes the query, except for a socket event; omitted for an alarm or a Dapr reminder"}
        name: {type: string}
        due: {type: string, format: date-time, description: the time of the next attempt; omitted if the message is dead-lettered}
        scheduled_at: {type: string, format: date-time, description: the time that the handler gets in Ringside-Scheduled-At}
        deadline: {type: string, format: date-time, description: no attempt starts after this time}
        queue: {type: string, example: "export:acme"}
        every: {type: string, example: 24h}
        cron: {type: string, example: "0 2 * * * Europe/Berlin"}
        timeout: {type: string, example: 10m}
        max_attempts: {type: integer, minimum: 1}
        on_dead: {type: string, example: /refund}
        socket_event: {type: string, enum: [close, resume], description: The socket event that this message delivers.}
        attempts: {type: integer, minimum: 1, description: attempts that reached the app and have finished}
        crashes: {type: integer, minimum: 1, description: isolated retries during which the app crashed or exited}
        failures: {type: integer, minimum: 1}
        cause: {type: string, description: the cause of the last failure}
        response: {type: string, description: "the first 512 bytes of the app's response to that attempt, or the detail of ringside's error"}
        failed: {type: string, format: date-time, description: "the time of the last failure, unless the message is dead-lettered"}
        died: {type: string, format: date-time}
        type: {type: string, description: the Content-Type; omitted in lists}
        body: {type: string, description: omitted in lists}
        body_encoding: {type: string, enum: [base64], description: the body is not UTF-8}
    Failures:
      type: object
      additionalProperties: false
      required: [failures, incomplete]
      properties:
        failures:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [queue, cause, failing, dead, messages]
            properties:
              queue: {type: string}
              cause: {type: string, example: status 500}
              failing: {type: integer, minimum: 0}
              dead: {type: integer, minimum: 0}
              example: {$ref: "#/components/schemas/Message"}
              messages: {type: string, description: a link to the list of these messages}
        incomplete: {type: boolean, description: there are more groups than `limit`}
    Pauses:
      type: object
      additionalProperties: false
      required: [paths, queues]
      properties:
        paths: {type: array, items: {type: string, example: "/reports/*"}}
        queues: {type: array, items: {type: string, example: "export:*"}}
    Queues:
      type: object
      additionalProperties: false
      required: [queues]
      properties:
        queues:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [name, state, due, scheduled, failing, dead, oldest_due_seconds, started_last_minute]
            properties:
              name: {type: string}
              state: {type: string, enum: [active, paused, throttled], description: "throttled: a 429 with Retry-After has paused it"}
              due: {type: integer, minimum: 0, description: messages that are running or waiting to run}
              scheduled: {type: integer, minimum: 0, description: "messages that are due later, including retries"}
              failing: {type: integer, minimum: 0, description: due or scheduled messages whose last attempt failed}
              dead: {type: integer, minimum: 0}
              oldest_due_seconds: {type: integer, minimum: 0}
              started_last_minute: {type: integer, minimum: 0, description: an estimate of the attempts on all members}
              throttled_until: {type: string, format: date-time}
              concurrency: {type: integer, minimum: 1, description: its limit in the option `queues`}
              rate: {type: string, example: 100/1m, description: its limit in the option `queues`}
        next: {type: string, example: "/v1/queues?limit=1000&after=export%3Aacme"}
    Messages:
      type: object
      additionalProperties: false
      required: [messages]
      properties:
        messages: {type: array, items: {$ref: "#/components/schemas/Message"}}
        next: {type: string, example: "/v1/messages?limit=1000&after=1735787045678000-user%3A42"}
    Streams:
      type: object
      additionalProperties: false
      required: [streams]
      properties:
        streams:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [key, name, type, bytes, offset, state]
            properties:
              key: {type: string}
              key_encoding: {type: string, enum: [percent]}
              name: {type: string, description: empty for the key's own stream}
              type: {type: string, description: its Content-Type}
              bytes: {type: integer, minimum: 0}
              offset: {type: string, description: the offset of the stream's end}
              state: {type: string, enum: [open, closed]}
              retention: {type: string, description: as in Ringside-Retention}
              expires: {type: string, format: date-time}
        next: {type: string, description: a page with this may be short or empty, example: "/v1/streams?limit=1000&after=room%3A7&after_name=chat"}
    SocketId: {type: string, pattern: "^[0-9a-f]{32}$", description: as in Ringside-Socket}
    Sockets:
      type: object
      additionalProperties: false
      required: [sockets]
      properties:
        sockets:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [id, key, state, entry, path, opened]
            properties:
              id: {$ref: "#/components/schemas/SocketId"}
              key: {type: string}
              key_encoding: {$ref: "#/components/schemas/KeyEncoding"}
              state: {type: string, nullable: true, description: "the socket state, as in Ringside-Socket-State"}
              entry: {type: string, description: "the name of the entry member, which the client is connected to"}
              path: {type: string, description: "the path of the handshake, without its query, which may contain a token"}
              opened: {type: string, format: date-time}
              expires: {type: string, format: date-time, description: "when it will be closed, if the app has set Ringside-Socket-TTL"}
        next: {type: string, description: a page with this may be short or empty, example: "/v1/sockets?limit=1000&after=5be1c07a93d2f4680000000000000400"}
    Stats:
      type: object
      additionalProperties: false
      required: [node, owners, hot_keys, requests_sampled, sampled_one_in, slow_keys, longest_wait_ms]
      properties:
        node: {type: string}
        owners:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [name, address, requests, share, ring_share]
            properties:
              name: {type: string}
              address: {type: string}
              requests: {type: integer, description: "requests sent to its app or its ringside, counting each attempt"}
              share: {$ref: "#/components/schemas/Share"}
              ring_share: {$ref: "#/components/schemas/Share"}
        hot_keys: {type: array, items: {$ref: "#/components/schemas/HotKey"}}
        requests_sampled: {type: integer, description: requests sampled for the hot keys}
        sampled_one_in: {type: integer}
        slow_keys: {$ref: "#/components/schemas/SlowKeys"}
        longest_wait_ms: {$ref: "#/components/schemas/LongestWait"}
    SlowKeys:
      type: array
      description: "at most 20, the slowest first, by the sum of waited_ms, app_ms and commit_ms"
      items: {$ref: "#/components/schemas/SlowKey"}
    SlowKey:
      type: object
      nullable: true
      description: >-
        A key's requests in the last 5 to 10 s, including those still open. Long polls, server-sent events and
        /v1/state aren't counted. Each worker tracks the 256 keys with the slowest requests, and `recent` is null if
        the key isn't one of them
      additionalProperties: false
      required: [key, bytes, node, requests, waiting, running, waited_ms, app_ms, commit_ms, longest_ms, longest_wait_ms]
      properties:
        key: {type: string, description: its first 128 bytes}
        key_encoding: {$ref: "#/components/schemas/KeyEncoding"}
        bytes: {type: integer, description: the length of the whole key}
        node: {type: string, description: the member whose app serves the requests}
        requests: {type: integer, minimum: 0}
        waiting: {type: integer, minimum: 0, description: requests that wait for the key's turn or for the app now}
        running: {type: integer, minimum: 0}
        waited_ms: {type: number, minimum: 0, description: mean time that a request waited for its turn and for the app}
        app_ms: {type: number, minimum: 0, description: "mean time at the app until the response headers, or until the end of the response with `turn: body`"}
        commit_ms: {type: number, minimum: 0, description: mean time of the responses that had to wait for the store}
        longest_ms: {type: number, minimum: 0, description: the largest sum of these three times of one request}
        longest_wait_ms: {$ref: "#/components/schemas/LongestWait"}
    LongestWait:
      type: number
      minimum: 0
      description: >-
        The longest time that one request waited for its turn, for the app and for the store, in the last 5 to 10 s or now.
        For a member, requests without a key count as well
    HotKey:
      type: object
      additionalProperties: false
      required: [key, bytes, owner, share, share_at_least]
      properties:
        key: {type: string, description: its first 128 bytes}
        key_encoding: {$ref: "#/components/schemas/KeyEncoding"}
        bytes: {type: integer, description: the length of the whole key}
        owner: {type: string, nullable: true, description: null when the key is longer than what is shown}
        share: {type: number, minimum: 0, description: fraction of the sampled requests; an upper bound}
        share_at_least: {type: number, minimum: 0}
    Cluster:
      type: object
      additionalProperties: false
      required: [node, asked, answered, members, slow_keys]
      properties:
        node: {type: string, description: the member that asked the others}
        asked: {type: integer, description: "members that are alive, suspect or draining and run ringside, itself included"}
        answered: {type: integer}
        members: {type: array, items: {$ref: "#/components/schemas/Member"}}
        slow_keys: {$ref: "#/components/schemas/SlowKeys"}
    Report:
      type: object
      nullable: true
      description: Only in /v1/cluster. It is null if the member did not respond or does not run ringside
      additionalProperties: false
      required: [self, traffic, hot_keys, requests_sampled, slow_keys, longest_wait_ms]
      properties:
        self: {$ref: "#/components/schemas/Self"}
        traffic:
          type: object
          additionalProperties: false
          description: counted since the start of the member
          required: [local, forwarded, received, errors, in_flight, waiting, latency, app_latency]
          properties:
            local: {type: integer, description: requests that its app has responded to}
            forwarded: {type: integer, description: requests sent to other members}
            received: {type: integer, description: requests that came from other members}
            errors: {type: integer, description: responses that ringside generated instead of the app}
            in_flight: {type: integer}
            waiting: {type: integer, description: requests that wait for a turn or for the app now}
            latency: {$ref: "#/components/schemas/Latency"}
            app_latency: {$ref: "#/components/schemas/Latency"}
        hot_keys: {type: array, items: {$ref: "#/components/schemas/HotKey"}}
        requests_sampled: {type: integer}
        slow_keys: {$ref: "#/components/schemas/SlowKeys"}
        longest_wait_ms: {$ref: "#/components/schemas/LongestWait"}
    Latency:
      type: object
      additionalProperties: false
      description: >-
        `latency` measures client requests from the request headers to the response headers. `app_latency` measures
        only the time spent at this member's app
      required: [bounds_us, counts]
      properties:
        bounds_us: {type: array, items: {type: integer}, description: inclusive upper bounds in microseconds}
        counts: {type: array, items: {type: integer}, description: "requests in each bucket, and at the end those above all bounds"}
    EventMember:
      type: object
      additionalProperties: false
      required: [name, address, status, app, incarnation, self, damped, weight, labels]
      properties:
        name: {type: string}
        address: {type: string}
        status: {$ref: "#/components/schemas/Status"}
        app: {$ref: "#/components/schemas/MemberApp"}
        incarnation: {type: integer}
        self: {type: boolean}
        damped: {type: boolean}
        weight: {$ref: "#/components/schemas/Weight"}
        labels: {$ref: "#/components/schemas/Labels"}
    MemberEvent:
      type: object
      additionalProperties: false
      required: [name, address, status, app, incarnation, self, damped, weight, labels, before, index, at]
      properties:
        name: {type: string}
        address: {type: string}
        status: {$ref: "#/components/schemas/Status"}
        app: {$ref: "#/components/schemas/MemberApp"}
        incarnation: {type: integer}
        self: {type: boolean}
        damped: {type: boolean}
        weight: {$ref: "#/components/schemas/Weight"}
        labels: {$ref: "#/components/schemas/Labels"}
        before: {type: string, nullable: true, description: its previous status; null for a member that was not known}
        index: {type: integer, description: the Ringside-Index from which on reads show the change}
        at: {type: string, format: date-time}
    RingEvent:
      type: object
      additionalProperties: false
      required: [version, previous, checksum, gained, lost, cause, index, at]
      properties:
        version: {type: integer}
        previous: {type: integer}
        checksum: {$ref: "#/components/schemas/Hash"}
        gained: {type: array, items: {$ref: "#/components/schemas/Range"}, description: hashes that this node has owned since the change}
        lost: {type: array, items: {$ref: "#/components/schemas/Range"}, description: hashes that it owned until the change}
        cause:
          type: array
          description: "the members that were added, removed or changed their weight"
          items:
            type: object
            additionalProperties: false
            required: [name, address, change]
            properties:
              name: {type: string}
              address: {type: string}
              change: {type: string, enum: [added, removed, weight]}
              status: {$ref: "#/components/schemas/Status"}
              app: {$ref: "#/components/schemas/MemberApp"}
        index: {type: integer}
        at: {type: string, format: date-time}
    AppEvent:
      type: object
      additionalProperties: false
      required: [state, since, index, at]
      properties:
        state: {$ref: "#/components/schemas/AppState"}
        since: {type: string, format: date-time}
        reason: {type: string}
        index: {type: integer}
        at: {type: string, format: date-time}
    State:
      type: object
      additionalProperties: false
      required: [reason, name, phase, ring, app, members, index, at]
      properties:
        reason:
          type: string
          enum: [start, unknown_id, too_old]
          description: >-
            start means that there was no Last-Event-ID, unknown_id that this node hasn't sent that id since it
            started, and too_old that the events after that id are no longer kept
        name: {type: string}
        phase: {$ref: "#/components/schemas/Phase"}
        ring:
          type: object
          additionalProperties: false
          required: [version, checksum, ranges]
          properties:
            version: {type: integer}
            checksum: {$ref: "#/components/schemas/Hash"}
            ranges: {type: array, items: {$ref: "#/components/schemas/Range"}, description: what this node owns}
        app:
          type: object
          additionalProperties: false
          required: [state]
          properties:
            state: {$ref: "#/components/schemas/AppState"}
            since: {type: string, format: date-time}
            reason: {type: string}
        members: {type: array, items: {$ref: "#/components/schemas/EventMember"}}
        index: {type: integer}
        at: {type: string, format: date-time}
    Member:
      type: object
      additionalProperties: false
      required: [name, address, status, app, incarnation, in_ring, damped, unreachable, damp_score, weight, share, self, kind, labels]
      properties:
        name: {type: string}
        address: {type: string, description: "host:port of its peer listener"}
        status: {$ref: "#/components/schemas/Status"}
        app: {$ref: "#/components/schemas/MemberApp"}
        incarnation: {type: integer, description: milliseconds since 1970}
        in_ring: {type: boolean}
        damped: {type: boolean, description: "it came and went too often and stays out of the ring for a while; Ringpop's tools show it as leave"}
        unreachable: {type: boolean, description: "no member can connect to the address that it advertises, so it owns no keys; Ringpop's tools show it as leave"}
        damp_score: {type: integer, description: "penalty for its returns to the ring, as this node has counted them; it decays. At 5000 a member damps itself"}
        rtt: {type: string, pattern: "^[0-9.]+m?s$", description: "smoothed round-trip time of this node's direct pings to it, such as 0.412ms, at most two seconds old; omitted before the first response, and for this node itself"}
        weight: {$ref: "#/components/schemas/Weight"}
        share: {$ref: "#/components/schemas/Share"}
        self: {type: boolean}
        not_serving: {type: string, description: "why this node serves no keys, whatever its share; present only for this node itself, while it hasn't joined or is on the losing side of a partition"}
        kind:
          type: string
          enum: [ringside, ringpop-go, ringpop-node, unknown]
          description: "the member's software, as it introduced itself; unknown until a connection was opened"
        ringside_version: {type: string, description: "version of its ringside; missing for Ringpop nodes, and until a connection was opened"}
        labels: {$ref: "#/components/schemas/Labels"}
        report: {$ref: "#/components/schemas/Report"}
    Members:
      type: object
      additionalProperties: false
      required: [version, checksum, members]
      properties:
        version: {type: integer, description: the same as Ringside-Index}
        checksum: {$ref: "#/components/schemas/Hash"}
        members: {type: array, items: {$ref: "#/components/schemas/Member"}}
    Faults:
      type: object
      additionalProperties: false
      required: [faults]
      properties:
        faults:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [peer]
            properties:
              peer: {type: string, description: "an address, or * for all others"}
              drop: {type: boolean}
              delay: {type: string}
    PartitionEvent:
      type: object
      additionalProperties: false
      required: [faulty, living, index, at]
      properties:
        faulty: {type: integer, description: members that were declared faulty}
        living: {type: integer, description: "other members that are alive or suspect"}
        index: {type: integer}
        at: {type: string, format: date-time}
    Weight: {type: integer, minimum: 1, maximum: 64, description: factor for the number of points on the ring}
    Self:
      type: object
      additionalProperties: false
      required: [name, address, cluster, weight, labels, phase, warnings, ringside_version, boot_id, pid, started, uptime, identity, ring, membership, local_health, config_digest, features, app, api_listeners, io]
      properties:
        name: {type: string}
        address: {type: string}
        cluster: {type: string}
        weight: {$ref: "#/components/schemas/Weight"}
        labels: {$ref: "#/components/schemas/Labels"}
        phase: {$ref: "#/components/schemas/Phase"}
        reason: {type: string, description: why it is not ready}
        warnings:
          type: array
          description: "what an operator should change, although this node works"
          items:
            type: object
            additionalProperties: false
            required: [code, detail]
            properties:
              code: {type: string, description: the same as in the log}
              detail: {type: string}
        ringside_version: {type: string}
        boot_id: {type: string, pattern: "^[0-9a-f]{8}$", description: new at each start; prefixes the ids of events}
        pid: {type: integer}
        started: {type: string, format: date-time}
        uptime: {type: string}
        identity: {type: string, enum: [name, address]}
        ring:
          type: object
          additionalProperties: false
          required: [version, checksum, members, points]
          properties:
            version: {type: integer}
            checksum: {$ref: "#/components/schemas/Hash"}
            members: {type: integer}
            points: {type: integer}
        membership:
          type: object
          additionalProperties: false
          required: [checksum, by_status]
          properties:
            checksum: {$ref: "#/components/schemas/Hash"}
            by_status:
              type: object
              additionalProperties: false
              required: [alive, suspect, faulty, leave, tombstone]
              properties:
                alive: {type: integer}
                suspect: {type: integer}
                faulty: {type: integer}
                leave: {type: integer}
                tombstone: {type: integer}
        local_health:
          type: object
          description: "Lifeguard's score of this node's own health, from the results of its pings"
          additionalProperties: false
          required: [score, max]
          properties:
            score: {type: integer, minimum: 0, description: "0: healthy; each point stretches the protocol period and timeouts further"}
            max: {type: integer, minimum: 0, description: "0: no score is kept (gossip.profile is ringpop)"}
        config_digest:
          type: string
          pattern: "^[0-9a-f]{16}$"
          description: >-
            Identical on nodes that have the same settings. Member-specific settings are ignored: node.*, listen.*,
            advertise, join.seeds, app.address, workers, security.api_hosts, events.webhooks and file names
        features:
          type: object
          description: "State of the optional features; \"on\", \"off\", or a value of the setting"
          additionalProperties: {type: string}
        app:
          type: object
          additionalProperties: false
          required: [address, state]
          properties:
            address: {type: string, nullable: true, description: null when this node has no app}
            state: {$ref: "#/components/schemas/AppState"}
            since: {type: string, format: date-time}
            reason: {type: string, description: why the last probe failed}
        api_listeners: {type: array, items: {type: string}}
        io: {type: string, enum: [uring, epoll], description: the kernel interface that the workers use (net.io)}
    NotReady:
      type: object
      additionalProperties: false
      required: [ready, phase, reasons]
      properties:
        ready: {type: boolean, enum: [false]}
        phase: {$ref: "#/components/schemas/Phase"}
        reasons: {type: array, items: {type: string}}
    Code:
      type: string
      enum:
        - bad_request
        - bad_key
        - missing_key
        - wrong_host
        - wrong_origin
        - unauthorized
        - forbidden
        - not_found
        - method_not_allowed
        - body_too_large
        - overloaded
        - key_queue_full
        - no_state
        - state_differs
        - state_changed
        - state_too_large
        - response_not_stored
        - idempotency_full
        - idempotency_mismatch
        - turn_aborted
        - outbox_full
        - no_stream
        - bad_offset
        - stream_gone
        - stream_conflict
        - stale_producer
        - stream_full
        - not_implemented
        - store_unreachable
        - state_unconfirmed
        - state_not_stored
        - circuit_open
        - not_joined
        - no_owner
        - app_down
        - app_error
        - app_ended
        - deadline_passed
        - effect_refused
        - draining
        - name_conflict
        - not_owner
        - key_moved
        - peer_unreachable
        - peer_has_no_http
        - app_protocol
        - timeout
        - low_coverage
        - deadlock
        - loop
        - unknown_node
        - unknown_app
        - no_route
        - reserved_path
        - conflict
        - bad_setting
        - keyring_refused
        - internal
    Problem:
      type: object
      description: An RFC 9457 problem, with extra fields specific to ringside
      additionalProperties: false
      required: [type, title, status, code, detail, executed, remedy]
      properties:
        type: {type: string, description: "urn:ringside:problem:{code}"}
        title: {type: string}
        status: {type: integer}
        code: {$ref: "#/components/schemas/Code"}
        detail: {type: string, description: what went wrong with this request}
        key: {type: string}
        key_encoding: {$ref: "#/components/schemas/KeyEncoding"}
        owner: {type: string, description: name of the key's owner}
        errors: {type: array, items: {type: string}, description: "for bad_setting, errors with file and line; for keyring_refused, members with their reasons"}
        attempts: {type: integer}
        executed: {type: string, enum: ["no", maybe], description: whether an app may have executed the request}
        request_id: {type: string}
        remedy: {type: string, description: what you can do about it}
