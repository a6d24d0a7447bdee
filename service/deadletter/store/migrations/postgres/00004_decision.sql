-- +goose Up

-- Additive only: a running process that knows version 2 or 3 can keep writing.

-- An operator's change or silence.
create table decision (
	id         bigint generated always as identity primary key,
	made       bigint not null,
	action     text not null,
	changed_by text not null,
	note       text not null,
	incidents  bigint not null,
	causes     bigint not null
);
create index decision_made on decision (made);

-- The error groups that a decision affected. They may expire before the decision does.
create table decision_cause (
	decision bigint not null,
	code     text not null,
	topic    text not null,
	primary key (decision, code)
);
create index decision_cause_code on decision_cause (code, decision);
