-- +goose Up

-- A Bloom filter of the error texts for every 1024 offsets of a partition (see imprint.go).
create table imprint (
	log   integer not null,
	block bigint not null,
	last  bigint not null, -- when the newest of them died
	bits  bytea not null,  -- empty: they may have anything
	primary key (log, block)
);
insert into imprint select log, off / 1024, max(died), '' from incident group by log, off / 1024;
