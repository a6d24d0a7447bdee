openapi: 3.0.3
info:
  title: Dead letters
  version: "1"
  description: >-
    What died and why, in groups; replays that send each record once; and the accounts of them.
    Times are RFC 3339. A position is topic/partition/offset.
servers:
  - url: /v1/dead-letters
# Reading needs the token if the server has one; what changes something is refused if it has none.
security:
  - token: []
  - {}
paths:
  /openapi.yaml:
    get:
      operationId: describe
      summary: This document
      responses:
        "200":
          description: OpenAPI 3.0
          content: {application/yaml: {schema: {type: object}}}
        default: {$ref: "#/components/responses/Problem"}
  /groups:
    get:
      operationId: groups
      summary: Groups of dead letters with the same cause, the ones with most open ones first
      parameters:
        - name: states
          in: query
          description: Of the groups; none means all.
          schema: {type: array, items: {$ref: "#/components/schemas/GroupState"}}
        - {$ref: "#/components/parameters/topics"}
        - {$ref: "#/components/parameters/since"}
        - {$ref: "#/components/parameters/until"}
        - {$ref: "#/components/parameters/reasons"}
        - {$ref: "#/components/parameters/classes"}
        - {$ref: "#/components/parameters/groups"}
        - {$ref: "#/components/parameters/target_group"}
        - {$ref: "#/components/parameters/key"}
        - {$ref: "#/components/parameters/text"}
        - {$ref: "#/components/parameters/payload"}
        - {$ref: "#/components/parameters/positions"}
        - {$ref: "#/components/parameters/replay"}
        - {$ref: "#/components/parameters/died_again"}
      responses:
        "200":
          description: All of them
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Group"}}}}
        default: {$ref: "#/components/responses/Problem"}
  /incidents:
    get:
      operationId: list
      summary: Dead letters without their payload, newest first
      parameters:
        - name: after
          in: query
          description: Next of the page before.
          schema: {type: string}
        - name: most
          in: query
          schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
        - {$ref: "#/components/parameters/states"}
        - {$ref: "#/components/parameters/topics"}
        - {$ref: "#/components/parameters/since"}
        - {$ref: "#/components/parameters/until"}
        - {$ref: "#/components/parameters/reasons"}
        - {$ref: "#/components/parameters/classes"}
        - {$ref: "#/components/parameters/groups"}
        - {$ref: "#/components/parameters/target_group"}
        - {$ref: "#/components/parameters/key"}
        - {$ref: "#/components/parameters/text"}
        - {$ref: "#/components/parameters/payload"}
        - {$ref: "#/components/parameters/positions"}
        - {$ref: "#/components/parameters/replay"}
        - {$ref: "#/components/parameters/died_again"}
      responses:
        "200":
          description: A page of them
          content: {application/json: {schema: {$ref: "#/components/schemas/Listing"}}}
        default: {$ref: "#/components/responses/Problem"}
  /incidents/{topic}/{partition}/{offset}:
    parameters: &position
      - {name: topic, in: path, required: true, example: payments-dlq, schema: {$ref: "#/components/schemas/Topic"}}
      - {name: partition, in: path, required: true, example: 0, schema: {type: integer, minimum: 0, maximum: 2147483647}}
      - {name: offset, in: path, required: true, example: 1, schema: {type: integer, format: int64, minimum: 0}}
    get:
      operationId: get
      summary: One dead letter without its payload
      responses:
        "200":
          description: It is known
          content: {application/json: {schema: {$ref: "#/components/schemas/Incident"}}}
        default: {$ref: "#/components/responses/Problem"}
  /incidents/{topic}/{partition}/{offset}/record:
    parameters: *position
    get:
      operationId: show
      summary: One dead letter with its record as it is in the topic, made readable
      responses:
        "200":
          description: It is known, though the record may be gone
          content: {application/json: {schema: {$ref: "#/components/schemas/Exhibit"}}}
        default: {$ref: "#/components/responses/Problem"}
  /count:
    get:
      operationId: count
      summary: How many dead letters there are
      parameters: &filter
        - {$ref: "#/components/parameters/states"}
        - {$ref: "#/components/parameters/topics"}
        - {$ref: "#/components/parameters/since"}
        - {$ref: "#/components/parameters/until"}
        - {$ref: "#/components/parameters/reasons"}
        - {$ref: "#/components/parameters/classes"}
        - {$ref: "#/components/parameters/groups"}
        - {$ref: "#/components/parameters/target_group"}
        - {$ref: "#/components/parameters/key"}
        - {$ref: "#/components/parameters/text"}
        - {$ref: "#/components/parameters/payload"}
        - {$ref: "#/components/parameters/positions"}
        - {$ref: "#/components/parameters/replay"}
        - {$ref: "#/components/parameters/died_again"}
      responses:
        "200":
          description: So many
          content: {application/json: {schema: {$ref: "#/components/schemas/Count"}}}
        default: {$ref: "#/components/responses/Problem"}
  /stats:
    get:
      operationId: stats
      summary: Dead letters by what they have in common
      parameters: *filter
      responses:
        "200":
          description: Counts, each list from the most to the least, hours in order
          content: {application/json: {schema: {$ref: "#/components/schemas/Stats"}}}
        default: {$ref: "#/components/responses/Problem"}
  /changes:
    post:
      operationId: change
      summary: Acknowledge, resolve, discard or reopen whatever a filter selects
      security: [{token: []}]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/Change"}}}
      responses:
        "200":
          description: What has changed
          content: {application/json: {schema: {$ref: "#/components/schemas/Changed"}}}
        default: {$ref: "#/components/responses/Problem"}
  /silences:
    post:
      operationId: silence
      summary: Keep alerts about groups back until a time; without one they come again
      security: [{token: []}]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/Silence"}}}
      responses:
        "204": {description: Done}
        default: {$ref: "#/components/responses/Problem"}
  /plan:
    post:
      operationId: plan
      summary: What a replay would do; nothing is done
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/Request"}}}
      responses:
        "200":
          description: Its counts, and what would keep it from beginning
          content: {application/json: {schema: {$ref: "#/components/schemas/Plan"}}}
        default: {$ref: "#/components/responses/Problem"}
  /replays:
    get:
      operationId: replays
      summary: Accounts of replays, newest first
      parameters:
        - name: most
          in: query
          schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
      responses:
        "200":
          description: The newest
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Replay"}}}}
        default: {$ref: "#/components/responses/Problem"}
    post:
      operationId: startReplay
      summary: Begin a replay, which goes on in the server
      description: >-
        The answer comes when the replay has its id; whoever hangs up before that stops it.
        How it goes on is told under /replays/{id}.
      security: [{token: []}]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/Request"}}}
      responses:
        "200":
          description: It has begun, or is done already
          content: {application/json: {schema: {$ref: "#/components/schemas/Replay"}}}
        default: {$ref: "#/components/responses/Problem"}
  /replays/{id}:
    parameters:
      - {name: id, in: path, required: true, schema: {type: string, minLength: 1}}
    get:
      operationId: replay
      summary: How a replay stands
      responses:
        "200":
          description: Its account
          content: {application/json: {schema: {$ref: "#/components/schemas/Replay"}}}
        default: {$ref: "#/components/responses/Problem"}
    post:
      operationId: steerReplay
      summary: Stop a replay clean, or let one that was stopped go on
      security: [{token: []}]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/Steering"}}}
      responses:
        "200":
          description: It has stopped, or goes on
          content: {application/json: {schema: {$ref: "#/components/schemas/Replay"}}}
        default: {$ref: "#/components/responses/Problem"}
components:
  securitySchemes:
    token: {type: http, scheme: bearer, description: http.token of the server}
  responses:
    Problem:
      description: Why not
      headers:
        Retry-After: {description: Seconds; with 503, schema: {type: integer}}
      content: {application/json: {schema: {$ref: "#/components/schemas/Problem"}}}
  # Each is a field of Filter under the same name; of a list one is enough, and all that are
  # there have to hold.
  parameters:
    topics: {name: topics, in: query, description: "Names, and patterns with * and ?", schema: {type: array, items: {$ref: "#/components/schemas/Pattern"}}}
    since: {name: since, in: query, description: "Not before: RFC 3339, or how long ago, such as 1h or 7d", schema: {$ref: "#/components/schemas/When"}}
    until: {name: until, in: query, description: "And before: like since", schema: {$ref: "#/components/schemas/When"}}
    reasons: {name: reasons, in: query, description: Values of dlq-reason, schema: {type: array, items: {type: string, minLength: 1}}}
    classes: {name: classes, in: query, description: "Error classes: names and patterns; the last part of a dotted name is enough", schema: {type: array, items: {type: string, minLength: 1}}}
    groups: {name: groups, in: query, description: "Ids, or their first digits, at least 4", schema: {type: array, items: {$ref: "#/components/schemas/GroupPrefix"}}}
    target_group: {name: target_group, in: query, description: The consumer group that the record was meant for, schema: {type: string}}
    key: {name: key, in: query, description: The whole key, schema: {type: string}}
    text: {name: text, in: query, description: "In message or detail, in any case", schema: {type: string}}
    payload: {name: payload, in: query, description: "In the value: refused by a server, which has no payloads in its store", schema: {type: string}}
    states: {name: states, in: query, schema: {type: array, items: {$ref: "#/components/schemas/State"}}}
    positions: {name: positions, in: query, schema: {type: array, items: {$ref: "#/components/schemas/Place"}}}
    replay: {name: replay, in: query, description: "Id of a replay: what it has taken", schema: {type: string}}
    died_again: {name: died_again, in: query, description: "Id of a replay: what it has sent and is dead again", schema: {type: string}}
  schemas:
    Topic: {type: string, pattern: "^[a-zA-Z0-9_-][a-zA-Z0-9._-]*$", maxLength: 249}
    Position: {type: string, pattern: "^[a-zA-Z0-9._-]+/[0-9]+/[0-9]+$", example: orders-dlq/0/42}
    Pattern: {type: string, pattern: "^[a-zA-Z0-9._*?-]+$", maxLength: 249, example: payments-*}
    Place: {type: string, pattern: "^[a-zA-Z0-9._-]+(/[0-9]+/[0-9]+)?$", description: "A position, or a topic without more", example: orders/0/7}
    When: {type: string, pattern: "^(0|[0-9]{1,4}(d|h|m|s)|[0-9]{4}-[0-9]{2}-[0-9]{2}T.+)$", example: 1h}
    GroupID: {type: string, pattern: "^[0-9a-f]{16}$"}
    GroupPrefix: {type: string, pattern: "^[0-9a-f]{4,16}$"}
    GroupState: {type: string, enum: [open, acknowledged, resolved]}
    State: {type: string, enum: [open, replayed, resolved, discarded]}
    Problem:
      type: object
      additionalProperties: false
      required: [code, message]
      properties:
        code:
          type: string
          enum: [token, no_token, host, path, method, too_large, content_type, ambiguous, unknown, running, no_store, unavailable, replaced, brokers, slow, request, internal]
        message: {type: string, description: What a person can do about it}
        problems: {type: array, items: {type: string}, description: "Each, if it is more than one"}
    Group:
      type: object
      additionalProperties: false
      required: [id, topic, reason, pattern, sample, state, first_seen, last_seen, count, open, keys, rate_hour]
      properties:
        id: {$ref: "#/components/schemas/GroupID"}
        topic: {type: string}
        reason: {type: string}
        class: {type: string, description: Of the error}
        pattern: {type: string, description: "The message, with what differs from one record to the next marked"}
        sample: {type: string, description: The message of the first one}
        state: {$ref: "#/components/schemas/GroupState"}
        first_seen: {type: string, format: date-time}
        last_seen: {type: string, format: date-time}
        count: {type: integer, format: int64}
        open: {type: integer, format: int64}
        keys: {type: integer, format: int64, description: "Affected keys, within a few percent"}
        rate_hour: {type: number, description: In the last 60 minutes}
        silenced_until: {type: string, format: date-time}
        by: {type: string, description: Who changed it last}
        note: {type: string}
    Listing:
      type: object
      additionalProperties: false
      required: [incidents]
      properties:
        incidents: {type: array, items: {$ref: "#/components/schemas/Incident"}}
        next: {type: string, description: "After of the next page; missing: this is the last"}
    Incident:
      type: object
      additionalProperties: false
      required: [position, group, state, died, key, size, reason, attempts, replays]
      properties:
        position: {$ref: "#/components/schemas/Position"}
        group: {$ref: "#/components/schemas/GroupID"}
        state: {$ref: "#/components/schemas/State"}
        died: {type: string, format: date-time, description: "Its dlq-time, or else when it arrived"}
        key: {type: string, format: byte, nullable: true, description: "In base64, cut to 256 bytes"}
        size: {type: integer, description: "Bytes of key, value and headers"}
        reason: {type: string}
        detail: {type: string}
        class: {type: string}
        message: {type: string}
        attempts: {type: integer, description: "That failed; -1: not told"}
        target_group: {type: string}
        target_topic: {type: string, description: Where a replay sends it instead of the original topic}
        target_doubt: {type: string, description: Why a replay skips it unless the request names a target}
        original: {$ref: "#/components/schemas/Place"}
        previous: {$ref: "#/components/schemas/Place"}
        first_failure: {type: string, format: date-time}
        replays: {type: integer, description: How often it was replayed before it died here}
        replayed_from: {$ref: "#/components/schemas/Place"}
        replayed_at: {type: string, format: date-time}
        replay: {type: string, description: Id of the last replay that has taken it}
        note: {type: string}
    Exhibit:
      type: object
      additionalProperties: false
      required: [incident, key, value, headers]
      properties:
        incident: {$ref: "#/components/schemas/Incident"}
        key: {$ref: "#/components/schemas/Shown"}
        value: {$ref: "#/components/schemas/Shown"}
        headers: {type: array, items: {$ref: "#/components/schemas/Shown"}}
        gone: {type: string, description: Why there is no record any more}
    Shown:
      type: object
      additionalProperties: false
      required: [form, size]
      properties:
        name: {type: string, description: Of a header}
        form: {type: string, enum: ["null", text, json, number, hex]}
        text: {type: string}
        size: {type: integer, description: Bytes of the original}
        masked: {type: boolean}
        cut: {type: boolean, description: The text is only its beginning}
    Count:
      type: object
      additionalProperties: false
      required: [count]
      properties:
        count: {type: integer, format: int64}
    Stats:
      type: object
      additionalProperties: false
      required: [total, open, topics, reasons, classes, attempts, hours, temporary]
      properties:
        total: {type: integer, format: int64}
        open: {type: integer, format: int64}
        topics: &tallies {type: array, items: {$ref: "#/components/schemas/Tally"}}
        reasons: *tallies
        classes: *tallies
        attempts: *tallies
        hours: *tallies
        temporary: {type: number, description: "The part that another attempt might have helped, 0 to 1"}
        advice: {type: array, items: {type: string}}
    Tally:
      type: object
      additionalProperties: false
      required: [name, count]
      properties:
        name: {type: string}
        count: {type: integer, format: int64}
    Filter:
      type: object
      description: "All that is there has to hold; of a list one is enough. {} means everything. A plan, replay or change that names a misspelt or unread topic fails with 404."
      additionalProperties: false
      properties:
        topics: {type: array, items: {$ref: "#/components/schemas/Pattern"}}
        since: {type: string, format: date-time}
        until: {type: string, format: date-time}
        reasons: {type: array, items: {type: string, minLength: 1}}
        classes: {type: array, items: {type: string, minLength: 1}}
        groups: {type: array, items: {$ref: "#/components/schemas/GroupPrefix"}}
        target_group: {type: string}
        key: {type: string}
        text: {type: string}
        payload: {type: string}
        states: {type: array, items: {$ref: "#/components/schemas/State"}}
        positions: {type: array, items: {$ref: "#/components/schemas/Place"}}
        replay: {type: string}
        died_again: {type: string}
    Change:
      type: object
      additionalProperties: false
      required: [action, filter, by]
      properties:
        action: {type: string, enum: [ack, resolve, discard, reopen]}
        filter: {$ref: "#/components/schemas/Filter"}
        by: {type: string, minLength: 1, description: "Who does this; it is kept"}
        note: {type: string}
    Changed:
      type: object
      additionalProperties: false
      required: [incidents, groups]
      properties:
        incidents: {type: integer, format: int64}
        groups: {type: integer, format: int64}
    Silence:
      type: object
      additionalProperties: false
      required: [groups, by]
      properties:
        groups: {type: array, minItems: 1, items: {$ref: "#/components/schemas/GroupPrefix"}}
        until: {type: string, format: date-time}
        by: {type: string, minLength: 1}
        note: {type: string}
    Target:
      type: object
      description: >-
        One of them, or none: then a record goes to its target-topic. Without one,
        a record that was meant for one consumer group goes to that
        group's redelivery topic, and any other one to the topic where it was born.
      additionalProperties: false
      properties:
        original: {type: boolean, description: "Where it was born, also if only one group had failed"}
        redelivery: {type: string, description: The redelivery topic of this group}
        retry: {type: boolean, description: "The -retry topic of where it was born, due after delay"}
        delay: {type: string, pattern: "^([0-9]{1,7}([.][0-9]+)?(h|m|s|ms|µs|ns))+$", example: 5m0s}
        topic: {type: string, description: This one}
    Request:
      type: object
      additionalProperties: false
      required: [filter, by]
      properties:
        filter: {$ref: "#/components/schemas/Filter"}
        to: {$ref: "#/components/schemas/Target"}
        again: {type: boolean, description: "Also what was replayed, resolved or discarded"}
        force: {type: boolean, description: Also what was replayed as often as is allowed}
        max: {type: integer, format: int64, minimum: 0, description: "The oldest so many; 0: all"}
        rate: {type: number, minimum: 0, description: "Records a second; 0: as fast as it goes"}
        by: {type: string, description: "Who does this; it is kept"}
        note: {type: string}
        precheck: {type: string, readOnly: true, description: "A command of whoever replays on the command line, and refused here"}
    Plan:
      type: object
      additionalProperties: false
      required: [total, topics, classes, targets, limited, taken]
      properties:
        total: {type: integer, format: int64}
        topics: *tallies
        classes: *tallies
        targets: *tallies
        limited: {type: integer, format: int64, description: "Replayed as often as is allowed: they need force"}
        taken: {type: integer, format: int64, description: "Dealt with: they need again"}
        problems: {type: array, items: {type: string}, description: What would keep the replay from beginning}
        warnings: {type: array, items: {type: string}, description: "Records that would be skipped, or whose target is uncertain"}
    Steering:
      type: object
      additionalProperties: false
      required: [action]
      properties:
        action: {type: string, enum: [stop, resume]}
    Replay:
      type: object
      description: "Selected = sent + skipped + left. Died again is how many of those sent have come back dead."
      additionalProperties: false
      required: [id, request, state, began, selected, sent, skipped, left, died_again]
      properties:
        id: {type: string}
        request: {$ref: "#/components/schemas/Request"}
        state: {type: string, enum: [running, done, stopped]}
        began: {type: string, format: date-time}
        ended: {type: string, format: date-time}
        why: {type: string, description: It was stopped}
        selected: {type: integer, format: int64}
        sent: {type: integer, format: int64}
        skipped: {type: integer, format: int64}
        left: {type: integer, format: int64}
        died_again: {type: integer, format: int64}
        died_again_unknown: {type: boolean, description: "True if died_again is a lower bound: later dead letters can be neither matched nor ruled out"}
        error: {$ref: "#/components/schemas/Problem"}
