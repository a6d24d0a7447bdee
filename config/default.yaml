# Every key with its meaning and its default. What a file does not name has the default,
# so keep only what you change: kafka.brokers alone makes a useful file.
# Durations: ms, s, m, h, d. Sizes: bytes, KiB, MiB, GiB. All keys but sources can also be set
# by environment: SCHEDULER_KAFKA_BROKERS=a:9092,b:9092.

# kafka is how the cluster is reached.
kafka:
  # brokers are the addresses to start from, as host:port. One that answers is
  # enough to learn of all others; two or three let a start succeed while one is down.
  brokers: [localhost:9092]
  # client_id is the name that brokers see in their logs and quotas. Each role of the
  # process (group, fetch, produce) appends its own suffix.
  client_id: delay-scheduler
  # version is the protocol version to speak, such as 3.9, at least 2.8. Empty means
  # 3.9. Each request is lowered to what the broker offers, so there is hardly ever
  # a reason to set it.
  version: ""
  # metadata_refresh is how often the cluster is asked for topics and partitions, and
  # so within what time new ones are seen. Less sees them sooner; more asks less.
  # A find makes the group rejoin, at most once for each refresh.
  # Range: 1s to 1h.
  metadata_refresh: 30s
  # max_decompressed_batch is the most that one compressed record batch may decompress to.
  # Reading of a partition stops at a larger batch, and the process is degraded with the
  # reason batch_too_large. Nothing is skipped: raise the limit and restart before the
  # topic's retention deletes the batch. Each partition that reads such a batch can take
  # twice its size in addition to memory.budget.
  # Range: 1MiB to 1TiB.
  max_decompressed_batch: 256MiB
  # tls encrypts the connections to brokers.
  tls:
    # enabled turns TLS on, version 1.2 at least.
    enabled: false
    # ca_file has the certificates of the authorities, as PEM, of which one must have
    # signed the brokers'. Empty means those that the system trusts. All files here are
    # read again for every connection, so renewed ones need no restart.
    ca_file: ""
    # cert_file is our own certificate, as PEM, with those that lead to its authority:
    # for brokers that demand one (mutual TLS). It needs key_file.
    cert_file: ""
    # key_file is the private key of cert_file, as PEM without a passphrase.
    key_file: ""
    # server_name is the name that the brokers' certificates must be good for. Empty
    # means the host that each broker is reached by, which is right unless brokers are
    # reached by another name than their certificates have.
    server_name: ""
  # sasl is how the process logs in to brokers.
  sasl:
    # mechanism is the way of logging in. plain sends the password as it is, so it needs
    # tls; none does not log in, as with a certificate of our own.
    # One of: none, plain, scram-sha-256, scram-sha-512.
    mechanism: none
    # username is whom the access lists of the cluster are about.
    username: ""
    # password is the user's. Rather use password_file: an environment or a file with
    # other settings is seen by more people.
    password: ""
    # password_file is a file with the password. It is read again for every connection, so
    # a new password needs no restart.
    password_file: ""

# group is the membership in the consumer group that decides which process
# serves which partitions. All processes of one fleet have the same settings here.
group:
  # id is the consumer group. Its commits hold what is done, so another id starts
  # from the beginning of every source, as a new installation does.
  id: delay-scheduler
  # instance_id makes the membership static: a process that comes back under the same
  # id within session_timeout takes its partitions back within seconds and without a
  # rebalance, also after a kill. The price is that the partitions of one stopped for
  # good are unread for session_timeout. Every process needs an id of its own, such as
  # the name of its pod. Empty means a dynamic member.
  instance_id: ""
  # session_timeout is how long the group waits for a member that is silent. Less
  # moves the partitions of a crashed process sooner; more outlasts longer pauses of
  # the network or the machine. With instance_id it has to outlast a restart. Brokers
  # take 6s to 30m unless they are set otherwise.
  # Range: 1s to 30m.
  session_timeout: 10s
  # rebalance_timeout is how long the group waits for its members to join anew when
  # one comes or goes. Less goes on sooner without a member that hangs; more spares
  # one that is slow.
  # Range: 1s to 1h.
  rebalance_timeout: 1m
  # rebalance_drain is how long a rebalance waits for sends that are not answered yet.
  # What is unanswered after it is in doubt: the partition's next owner may send it
  # again. Less lets a group with a slow target go on sooner; more leaves less in
  # doubt. It must be below rebalance_timeout.
  # Range: 0s to 1h.
  rebalance_drain: 5s

# sources are the topics that are read, and what their records may ask for. The
# first source with a matching pattern counts; a topic that no pattern matches is
# not read, and one that only a pattern matches not before a record of it shows that it
# is meant for us: another framework's own retry topics are not. A dead-letter topic (*-dlq, or the dead_letter_topic of a source) and
# an internal one (__*) is never a source. A list in the file replaces the default
# sources as a whole. Sources can be set in the file only.
sources:
    # topics are names, or patterns in which * stands for any number of characters and
    # ? for one.
  - topics: ["*-delay"]
    # delay is the delay of records that name neither a delay nor a due time, as those
    # on a ladder topic (payments.retry.30s) do not. Empty means that such a record is
    # malformed, or on a retry source that the policy decides.
    # Range: 1ms to 36500d.
    delay: ""
    # base is what a delay counts from: timestamp is the record's, origin-time the
    # header of that name.
    # One of: timestamp, origin-time.
    base: timestamp
    # targets replace the global rules for this source unless both lists are empty.
    # They apply to derived targets, such as the topic that a retry goes back to, too.
    targets:
      # allow are names and patterns. Empty allows what deny does not refuse.
      allow: []
      # deny are names and patterns that are refused even if allow has them. Internal
      # topics (__*) are always refused.
      deny: []
    # max_delay is how far ahead of its base time a record may be due. One that asks for
    # more goes to the dead-letter topic at once. More needs more memory, and a topic
    # whose retention is longer than it.
    # Range: 1s to 36500d.
    max_delay: 90d
    # dead_letter_topic is where refused records go. Empty means the source topic with its
    # suffix replaced by -dlq. The topic has to exist.
    dead_letter_topic: ""
    # dialect is another framework's headers that dead letters get beside ours, and retries
    # where it counts them, so that what reads them already goes on working. What these and
    # others say is understood without it (docs/dialects.md).
    # One of: dotted, spring, spring-cloud-stream, connect, smallrye.
    dialect: ""
  - topics: ["*-retry"]
    delay: ""
    base: timestamp
    targets:
      allow: []
      deny: []
    max_delay: 90d
    dead_letter_topic: ""
    dialect: ""
    # retry makes this a retry source by its presence, an empty one ({}) included: its
    # policy decides when a record comes back that names no due time itself. A ladder
    # topic has both delay, which then says when, and retry, which says how often.
    retry:
      # accept_bare takes records that carry none of our headers, nor those of a framework that
      # is understood, as a consumer that just republishes what failed writes them. They then have no budget but max_attempts by
      # retry-attempt, which is lost when the consumer drops all headers.
      accept_bare: false
      # steps are the intervals before the first, second and later retries, such as
      # [30s, 5m, 1h]. The last one repeats. Not empty, it is used instead of initial,
      # multiplier and max_interval.
      # Range: 0s to 36500d.
      steps: []
      # initial is the interval before the first retry.
      # Range: 1ms to 36500d.
      initial: 1s
      # multiplier is by how much each interval is longer than the one before. 1 keeps
      # them equal; more backs off faster.
      # Range: 1 to 1000.
      multiplier: 2
      # max_interval caps the interval before jitter is added. 0s means no cap but max_delay.
      # Range: 0s to 36500d.
      max_interval: 5m
      # jitter is the most that is added to an interval, as a part of it; nothing is ever
      # taken off. It spreads records that failed together: 0 sends them all back at once,
      # 1 spreads them over twice the interval. A record's jitter comes from its identity,
      # so a restart does not change it.
      # Range: 0 to 1.
      jitter: 1
      # max_attempts is the number of retries; the next failure goes to the dead-letter
      # topic. With steps and no value here it is their number.
      # Range: 0 to 2147483647.
      max_attempts: 5
      # max_age ends retries when the first failure is longer ago. 0s means no limit.
      # Range: 0s to 36500d.
      max_age: 0s
      # outage keeps retries back while a target is out, as when the provider behind it is
      # down: a few are tried now and then, and their attempts do not count. It is off unless
      # share is set.
      outage:
        # share is the part of the retries to one target that has to fail again for the target
        # to be out, such as 0.5. Less is careful sooner; it has to be well above what fails
        # again on a usual day. 0 turns the guard off.
        # Range: 0 to 1.
        share: 0
        # samples is how many retries have to fail again before anything is concluded. Less
        # notices an outage sooner, and at all where fewer records are under way than use up
        # their attempts with so many failures; more is mistaken less often.
        # Range: 1 to 1000000.
        samples: 10
        # window is how long a retry may take to come back when it fails, so it has to be above
        # all that the consumer waits for its provider. What has not come back by then has
        # succeeded. While a target is out, five retries are tried at a time, and the time
        # between grows from one window to five. Less notices both ends of an outage sooner.
        # Range: 1s to 1h.
        window: 1m
        # catch_up is the longest time over which what has waited leaves once the target is well
        # again, or the scheduler after a stop: evenly over half the time for which it has
        # waited, but no longer than this. Less has it done sooner; more spares the provider.
        # 0s sends all of it at once.
        # Range: 0s to 1d.
        catch_up: 30m

# targets are the topics that records may be sent to, for all sources without
# rules of their own.
targets:
  # allow are names and patterns. A producer chooses its target by a header, so list
  # here what producers may write to through us.
  allow: ["*"]
  # deny are names and patterns that are refused even if allow has them. Internal
  # topics (__*) are always refused.
  deny: []
  # allow_sources permits targets that are themselves sources. Then max_hops bounds
  # how often a record may go from source to source.
  allow_sources: false
  # max_hops is how often a record may be sent on to a source before it goes to the
  # dead-letter topic.
  # Range: 1 to 1000.
  max_hops: 10

# memory bounds what pending records take.
memory:
  # budget is what the payloads and the index of all partitions may take together. The
  # payloads of what is due next are held as long as it lasts; of all other pending
  # records only due time and offset, in 4 to 8 bytes, and their payloads are read back
  # from Kafka before they are due. Half of it is divided among the partitions, so that
  # one with a burst cannot take the others' part. More means fewer passes over the
  # log. A partition stops reading only when the index alone takes three quarters. The
  # process takes 1.2 x budget + max_in_flight + 80 MiB in all. At least 8MiB.
  # Range: 1 to 1TiB.
  budget: 256MiB
  # max_in_flight is how much may be sent and not yet acknowledged. A target gets a
  # quarter of it at most, or half while nothing else is sent. Less keeps a stop short;
  # more keeps fast targets busier. It must not be above budget.
  # Range: 256KiB to 1TiB.
  max_in_flight: 32MiB

# forward is how records are sent when they are due.
forward:
  # timestamp is what a forwarded record has: now is the time of sending, source is
  # the source record's. With source, a target's retention counts from when the delay
  # was asked for.
  # One of: now, source.
  timestamp: now
  # keep_scheduling_headers passes target-topic, delay-ms, next-retry-time and deliver-at
  # on to the target. It cannot be used with a retry source, where a left-over header
  # would count as a new request.
  keep_scheduling_headers: false
  # give_up_after is how long a target may be unknown or refuse us before its records go
  # to the dead-letter topic. Less reports a mistaken name sooner; more leaves time to
  # create the topic or grant the access.
  # Range: 0s to 365d.
  give_up_after: 10m
  # max_lanes is how many targets can be sent to at one time. Records for others wait
  # for a lane to become idle. Each lane takes some kilobytes.
  # Range: 1 to 100000.
  max_lanes: 1000
  # compression is that of the batches sent to targets.
  # One of: none, lz4, snappy, gzip, zstd.
  compression: none
  # linger is how long a batch waits to be filled. Less sends sooner; more makes
  # larger batches, which costs brokers and this process less. All records are this
  # much later at most.
  # Range: 0s to 1s.
  linger: 5ms

# commit is how progress is stored in the consumer group.
commit:
  # interval is how often progress is stored. What was sent since the last commit may
  # be sent again after a crash, so less means fewer duplicates and more commits. It
  # must not be above a third of group.session_timeout, nor of group.rebalance_timeout:
  # a process that commits more rarely would have to stop sending, not knowing
  # whether its partitions are still its own.
  # Range: 10ms to 10m.
  interval: 1s
  # metadata_limit is the longest commit metadata that is sent, in characters. It says
  # what above the committed offset is done; what does not fit may be sent again after
  # a restart. It is lowered to the broker's own limit (offset.metadata.max.bytes)
  # where that can be read.
  # Range: 256 to 32767.
  metadata_limit: 4096

# clock is what happens when this machine's clock cannot be trusted.
clock:
  # max_skew is how far the clock may be behind the brokers', or jump ahead, before the
  # process reports itself degraded. Less notices smaller errors; more tolerates an
  # unruly clock.
  # Range: 1s to 1d.
  max_skew: 1m
  # on_jump is what happens after the clock has jumped ahead by more than max_skew: hold
  # lets records leave as if it had not, until the brokers confirm the new time, which
  # usually takes seconds; send believes it at once.
  # One of: hold, send.
  on_jump: hold

# dead_letters are read, grouped and kept for whoever is on call: what died, why, and what
# became of it.
dead_letters:
  # enabled makes "run" read dead letters and serve /v1/dead-letters beside its work.
  # "dlq run" does so in a process of its own, whatever this says.
  enabled: false
  # topics are names, or patterns in which * stands for any number of characters and ?
  # for one. A topic may have been written by any framework (docs/dialects.md); sources
  # and internal topics are never among them.
  topics: ["*-dlq"]
  # store is the URL of the PostgreSQL database that incidents are kept in, such as
  # postgres://user:password@db/incidents, which any number of processes may share. Rather
  # use store_file: the URL has a password. Empty means a SQLite file in data_dir, for the
  # processes of one machine.
  store: ""
  # store_file is a file with that URL.
  store_file: ""
  # data_dir is the directory of dead-letters.db, made if it is not there. It has to be on a
  # disk of this machine: locks do not hold on a network's. An incident takes half a
  # kilobyte.
  data_dir: data
  # retention is how long an incident is kept after its record arrived. Less keeps the store
  # small; it should not be below the retention of the dead-letter topics, whose records
  # can be replayed only while there is an incident. The accounts of replays are kept.
  # Range: 1m to 36500d.
  retention: 30d
  # replay_limit is how often a record may be replayed, by its header replay-count, before
  # that has to be forced. Less stops sooner what dies again and again.
  # Range: 1 to 1000.
  replay_limit: 3
  # mask are names of headers and of fields of JSON payloads, or patterns, whose values
  # nobody is shown, such as [authorization, "*card*"]. What is replayed has them.
  mask: []
  # alerts tell somebody of new groups of dead letters, not of each record.
  alerts:
    # webhook is the URL that alerts are posted to. Rather use webhook_file where the URL
    # itself is the secret, as with chats. Empty means none.
    webhook: ""
    # webhook_file is a file with that URL.
    webhook_file: ""
    # secret signs what is posted (HMAC-SHA256), so that the receiver can tell that it is
    # from us. Rather use secret_file. Empty means unsigned.
    secret: ""
    # secret_file is a file with that secret.
    secret_file: ""
    # template_file is a Go template (text/template) of what is posted, for a receiver that
    # wants other JSON than ours.
    template_file: ""
    # rate is how many incidents of one group within a minute alert again, although the
    # group is known. 0 means that only new and reopened groups alert.
    # Range: 0 to 1000000000.
    rate: 0
    # repeat is for how long there is no more than one such alert of a group. Less reminds
    # sooner.
    # Range: 1m to 365d.
    repeat: 4h

# http serves health, metrics and status.
http:
  # listen is the address, as host:port. Port 0 takes a free one. Serve other machines
  # with 0.0.0.0:8080, and then with a token.
  listen: "127.0.0.1:8080"
  # tls makes it HTTPS, if a certificate is given.
  tls:
    # cert_file is the certificate that is shown, as PEM, with those that lead to its
    # authority. It and key_file are read again for every connection, so renewed ones
    # need no restart.
    cert_file: ""
    # key_file is the private key of cert_file, as PEM without a passphrase.
    key_file: ""
  # token is what whoever asks for anything but /livez and /readyz has to send, as
  # "Authorization: Bearer TOKEN". Without it /readyz says no more than whether the
  # process is ready, why not, and how many parts are in trouble. Rather use
  # token_file. Empty means that everybody may ask for everything.
  token: ""
  # token_file is a file with the token. It is read again for every request, so a new
  # token needs no restart.
  token_file: ""
  # pprof serves Go's profiles under /debug/pprof. They show what is in memory, so
  # leave it off where strangers can reach the address.
  pprof: false

# log is what the process writes to standard error.
log:
  # level is the least level that is written. Keys and payloads are never logged.
  # One of: debug, info, warn, error.
  level: info
  # format is json for machines, console for people.
  # One of: json, console.
  format: json

# shutdown is how the process stops.
shutdown:
  # drain_timeout is how long a stop waits for sends that are not answered yet. What is
  # unanswered after it is in doubt and may be sent again after the next start. It
  # should be below what ends the process by force (30s in Kubernetes).
  # Range: 0s to 1h.
  drain_timeout: 20s
