-- +goose Up

-- A partition of a dead-letter topic, and the next offset to read.
create table log (
	id        integer generated always as identity primary key,
	cluster   text not null,
	topic_id  bytea not null,
	topic     text not null,
	partition integer not null,
	next      bigint not null,
	lost      bigint not null default 0
);
create unique index log_identity on log (cluster, topic_id, partition);
create index log_topic on log (topic, partition);

-- An error group: incidents with the same cause.
create table cause (
	id         integer generated always as identity primary key,
	code       text not null unique, -- 16 hexadecimal digits, as people see it
	topic      text not null,
	reason     text not null,
	class      text not null,
	state      smallint not null,
	first      bigint not null, -- all times are epoch ms
	last       bigint not null,
	count      bigint not null,
	open       bigint not null,
	keys       bigint not null,
	silence    bigint not null default 0,
	changed_by text not null default '',
	note       text not null default '',
	pattern    text not null,
	sample     text not null,
	recent     bytea, -- incidents by minute, of the last hour
	sketch     bytea  -- estimates the number of keys
);

-- The incidents of an error group that share their earlier topics and their consumer group.
create table branch (
	id           integer generated always as identity primary key,
	cause        integer not null references cause,
	born         text not null, -- topics
	previous     text not null,
	target_group text not null
);
create index branch_cause on branch (cause);

-- Incident counts by branch, hour, state, attempts and replays. Queries count from here where they can.
create table tally (
	branch   integer not null,
	hour     integer not null, -- since the epoch
	state    smallint not null,
	attempts integer not null,
	replays  integer not null,
	count    bigint not null,
	primary key (branch, hour, state, attempts, replays)
);
create index tally_empty on tally (branch) where count = 0; -- what is to be deleted

create table incident (
	log                integer not null,
	off                bigint not null,
	branch             integer not null,
	state              smallint not null,
	died               bigint not null,
	attempts           integer not null,
	replays            integer not null,
	size               bigint not null,
	slot               smallint, -- of the key, see keySlot
	key                bytea,
	message            text, -- null: the sample of the group
	detail             text not null,
	born_partition     integer not null,
	born_offset        bigint not null,
	previous_partition integer not null,
	previous_offset    bigint not null,
	first_failure      bigint not null,
	replayed_from      text not null,
	replayed_at        bigint not null,
	died_again         integer, -- the replay that had sent it
	note               text not null default '',
	primary key (log, off)
);
create index incident_died on incident (died, log, off);
create index incident_branch on incident (branch, state, died, log, off);
create index incident_key on incident (slot, died, log, off) where slot is not null;
create index incident_again on incident (died_again, died, log, off) where died_again is not null;

create table replay (
	id         integer generated always as identity primary key,
	name       text not null unique,
	request    text not null, -- JSON
	changed_by text not null,
	note       text not null,
	state      text not null,
	began      bigint not null,
	ended      bigint not null default 0,
	alive      bigint not null,
	why        text not null default '',
	selected   bigint not null,
	sent       bigint not null default 0,
	skipped    bigint not null default 0,
	died_again bigint not null default 0
);

-- item lists the incidents that a replay selected, and share counts those still to send in each partition.
create table item (
	replay integer not null,
	log    integer not null,
	off    bigint not null,
	state  smallint not null,
	again  smallint not null default 0, -- it has died again
	primary key (replay, log, off)
);
create index item_incident on item (log, off, replay);
create table share (
	replay  integer not null,
	log     integer not null,
	waiting bigint not null,
	done    bigint not null default 0, -- nothing is waiting below this offset
	primary key (replay, log)
);
