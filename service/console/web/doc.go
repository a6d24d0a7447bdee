// Package web has the code that the console's pages share: login, access checks, the layout, the stylesheet and the template
// functions. It does not depend on the services whose data the pages show.
//
// All routes are in one directory and all links are relative, so the console works under any
// path prefix.
//
// A page is a template that defines "content". Its data is a View. It may use these functions:
//
//	link "pending" "key" .Key   a URL with escaped parameters; empty values are left out
//	text .Key, clip 80 .Key     a string or bytes with invisible characters escaped; shortened
//	count, short, rate          1,234,567; 1.2 M; 12.5
//	pace                        records a second as a user writes them: 50/s, 10/m
//	plural .N "record"          1 record; 2,000 records
//	size, duration, percent     1.5 MiB; 2 h 5 min; 42 % for 0.42
//	time, clock, ago            2026-01-02 15:04:05 UTC; 15:04:05 UTC; in 5 min
//	ago (wall .ReadAt)          a time from package time, on the test clock that the page follows
//	dict "Title" "None"         the arguments of a partial
//	live "id" "2s"              attributes of a region that is refreshed at an interval
//	load "id"                   attributes of a region that is fetched once, after the page
//
// The browser converts time and clock to its own zone if the user has chosen that. An element with data-zone names the zone.
//
// The browser refreshes a region by requesting the page's own URL, with Request.Partial set, and
// taking the element with that id. If the request fails, it marks the region as out of date.
// templates/partials.html lists the shared partials, and static/css/base.css the classes.
package web
