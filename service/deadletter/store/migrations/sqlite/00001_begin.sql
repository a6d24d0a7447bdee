-- +goose Up

-- A partition of a dead-letter topic, and the next offset to read.
create table log (
	id        integer primary key,
	cluster   text not null,
	topic_id  blob not null,
	topic     text not null,
	partition integer not null,
	next      integer not null,
	lost      integer not null default 0
) strict;
create unique index log_identity on log (cluster, topic_id, partition);
create index log_topic on log (topic, partition);

-- An error group: incidents with the same cause.
create table cause (
	id         integer primary key,
	code       text not null unique, -- 16 hexadecimal digits, as people see it
	topic      text not null,
	reason     text not null,
	class      text not null,
	state      integer not null,
	first      integer not null, -- all times are epoch ms
	last       integer not null,
	count      integer not null,
	open       integer not null,
	keys       integer not null,
	silence    integer not null default 0,
	changed_by text not null default '',
	note       text not null default '',
	pattern    text not null,
	sample     text not null,
	recent     blob, -- incidents by minute, of the last hour
	sketch     blob  -- estimates the number of keys
) strict;

-- The incidents of an error group that share their earlier topics and their consumer group.
create table branch (
	id           integer primary key,
	cause        integer not null references cause,
	born         text not null, -- topics
	previous     text not null,
	target_group text not null
) strict;
create index branch_cause on branch (cause);

-- Incident counts by branch, hour, state, attempts and replays. Queries count from here where they can.
create table tally (
	branch   integer not null,
	hour     integer not null, -- since the epoch
	state    integer not null,
	attempts integer not null,
	replays  integer not null,
	count    integer not null,
	primary key (branch, hour, state, attempts, replays)
) strict, without rowid;
create index tally_empty on tally (branch) where count = 0; -- what is to be deleted

create table incident (
	log                integer not null,
	off                integer not null,
	branch             integer not null,
	state              integer not null,
	died               integer not null,
	attempts           integer not null,
	replays            integer not null,
	size               integer not null,
	slot               integer, -- of the key, see keySlot
	key                blob,
	message            text, -- null: the sample of the group
	detail             text not null,
	born_partition     integer not null,
	born_offset        integer not null,
	previous_partition integer not null,
	previous_offset    integer not null,
	first_failure      integer not null,
	replayed_from      text not null,
	replayed_at        integer not null,
	died_again         integer, -- the replay that had sent it
	note               text not null default '',
	primary key (log, off)
) strict, without rowid;
create index incident_died on incident (died, log, off);
create index incident_branch on incident (branch, state, died, log, off);
create index incident_key on incident (slot, died, log, off) where slot is not null;
create index incident_again on incident (died_again, died, log, off) where died_again is not null;

create table replay (
	id         integer primary key,
	name       text not null unique,
	request    text not null, -- JSON
	changed_by text not null,
	note       text not null,
	state      text not null,
	began      integer not null,
	ended      integer not null default 0,
	alive      integer not null,
	why        text not null default '',
	selected   integer not null,
	sent       integer not null default 0,
	skipped    integer not null default 0,
	died_again integer not null default 0
) strict;

-- item lists the incidents that a replay selected, and share counts those still to send in each partition.
create table item (
	replay integer not null,
	log    integer not null,
	off    integer not null,
	state  integer not null,
	again  integer not null default 0, -- it has died again
	primary key (replay, log, off)
) strict, without rowid;
create index item_incident on item (log, off, replay);
create table share (
	replay  integer not null,
	log     integer not null,
	waiting integer not null,
	done    integer not null default 0, -- nothing is waiting below this offset
	primary key (replay, log)
) strict, without rowid;
