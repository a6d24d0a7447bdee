-- +goose Up

-- A Bloom filter of the error texts for every 1024 offsets of a partition (see imprint.go).
create table imprint (
	log   integer not null,
	block integer not null,
	last  integer not null, -- when the newest of them died
	bits  blob not null,    -- empty: they may have anything
	primary key (log, block)
) strict;
insert into imprint select log, off / 1024, max(died), x'' from incident group by log, off / 1024;

-- For the counts by hour and attempts over all branches.
create index tally_hour on tally (hour, attempts, count);
