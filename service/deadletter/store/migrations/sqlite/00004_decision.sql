-- +goose Up

-- Additive only: a running process that knows version 2 or 3 can keep writing.

-- An operator's change or silence.
create table decision (
	id         integer primary key,
	made       integer not null,
	action     text not null,
	changed_by text not null,
	note       text not null,
	incidents  integer not null,
	causes     integer not null
) strict;
create index decision_made on decision (made);

-- The error groups that a decision affected. They may expire before the decision does.
create table decision_cause (
	decision integer not null,
	code     text not null,
	topic    text not null,
	primary key (decision, code)
) strict, without rowid;
create index decision_cause_code on decision_cause (code, decision);
