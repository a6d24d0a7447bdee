package cluster

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"delay-scheduler/service/console/web"
)

const partitionsPerPage = 50

type filter struct {
	Show  string // "local": this process's partitions; "attention": those with a problem; "": all
	Topic string // a substring of the partition's name
	page  int
}

func parseFilter(form url.Values) (filter, error) {
	f := filter{Show: form.Get("show"), Topic: strings.TrimSpace(form.Get("topic")), page: 1}
	if f.Show != "" && f.Show != "local" && f.Show != "attention" {
		return f, fmt.Errorf("show is %.40q, must be local, attention or empty", f.Show)
	}
	if text := form.Get("page"); text != "" {
		var err error
		if f.page, err = strconv.Atoi(text); err != nil || f.page < 1 {
			return f, fmt.Errorf("page is %.40q, must be a number from 1", text)
		}
	}
	return f, nil
}

type partitionList struct {
	Filter               filter
	Rows                 []partition
	First, Last, Matches int
	Previous, Next       string
	// Total counts the partitions of the selected member, or else of the whole group. Attention counts how many of them have a
	// problem. Both ignore Filter.
	Total, Attention int
}

// apply filters the partitions and returns the requested page of them. A non-empty member is the id of a group member, and keeps
// only that member's partitions.
func (f filter) apply(all []partition, member string) partitionList {
	l := partitionList{Filter: f}
	var matches []partition
	for _, p := range all {
		if member != "" && p.Owner != member {
			continue
		}
		l.Total++
		local := p.Member != nil && p.Member.Self
		attention := p.NeedsAttention()
		if attention {
			l.Attention++
		}
		shown := f.Show == "" || f.Show == "local" && local || f.Show == "attention" && attention
		if shown && strings.Contains(strings.ToLower(p.Name), strings.ToLower(f.Topic)) {
			matches = append(matches, p)
		}
	}
	pages := max(1, (len(matches)+partitionsPerPage-1)/partitionsPerPage)
	number := min(f.page, pages) // the list may have shrunk since the link was made
	l.Matches = len(matches)
	l.First = (number-1)*partitionsPerPage + 1
	l.Last = min(number*partitionsPerPage, len(matches))
	l.Rows = matches[l.First-1 : l.Last]
	if number > 1 {
		l.Previous = f.link(number - 1)
	}
	if number < pages {
		l.Next = f.link(number + 1)
	}
	return l
}

func (f filter) link(page int) string {
	return web.Link("cluster", "show", f.Show, "topic", f.Topic, "page", strconv.Itoa(page)) + "#partitions"
}
