-- +goose Up

-- Additive only: a running process that knows version 2 can keep writing.

-- When the dead letter arrived; null: the same as died. Retention counts from here.
alter table incident add column arrived bigint;
create index incident_arrived on incident ((coalesce(arrived, died)));

-- Offsets below this were in the partition before the store followed it; null: not known yet.
alter table log add column history bigint;

-- The leader epoch at offset epoch_at. It is void once version 2 has moved next without it.
alter table log add column epoch integer not null default -1;
alter table log add column epoch_at bigint not null default -1;

-- See delay.Route. A null target was stored by version 2, which did not record it.
alter table branch add column target text;
alter table branch add column doubt text not null default '';

-- Consecutive offsets that a replay wrote.
create table run (
	topic     text not null,
	partition bigint not null,
	first     bigint not null,
	replay    bigint not null,
	log       bigint not null,
	written   bigint not null,
	sources   text not null, -- JSON: the offsets of their dead letters in log
	primary key (topic, partition, first, replay)
);
create index run_written on run (written);

-- How many sent records are in runs, and which unlinked dead letters arrived since (see trace.go).
alter table replay add column traced bigint not null default 0;
alter table replay add column unlinked integer not null default 0;
update replay set unlinked = 1 where exists (
	select 1 from share s join log l on l.id = s.log join cause c on c.topic = l.topic
	where s.replay = replay.id and c.last >= replay.began);

-- Brokers without topic ids give every topic the same, zero, id.
drop index log_identity;
create unique index log_identity on log (cluster, topic_id, partition, topic);
