package group

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"net/url"
	"strings"
)

// announcePrefix begins the string in which a member publishes key-value pairs to its group. The pairs follow as a URL query, and
// readers ignore unknown keys. The string is in the subscription's user data, which DescribeGroups returns.
//
// The sticky assignor stores the member's previous assignment in that user data, and rejects extra bytes. So the string is added
// to that assignment as the name of a fake first topic without partitions, which any group leader ignores. No real topic name can
// have this prefix.
const announcePrefix = "delay-scheduler?"

// noAssignment is sticky user data with no topics and generation -1.
const noAssignment = "\x00\x00\x00\x00\xff\xff\xff\xff"

// announcement holds the encoded key-value pairs that a member publishes to its group. It is empty if there are none.
type announcement string

func newAnnouncement(pairs map[string]string) (announcement, error) {
	if len(pairs) == 0 {
		return "", nil
	}
	query := url.Values{}
	for key, value := range pairs {
		query.Set(key, value)
	}
	name := announcePrefix + query.Encode()
	if len(name) > math.MaxInt16 {
		return "", fmt.Errorf("the announcement takes %d bytes: shorten it to %d", len(name), math.MaxInt16)
	}
	return announcement(name), nil
}

// announce prepares what this member will publish to the group when it next joins: the key-value pairs from the options, and the
// partition counts of the topics in view.
func (g *Group) announce(view subscription) (err error) {
	pairs := map[string]string{}
	if g.opts.AnnounceTopics != nil {
		pairs, g.topicsChanged = g.opts.AnnounceTopics()
	}
	if value := g.opts.failoverAnnouncement(); value != "" {
		pairs[failoverKey] = value
	}
	maps.Copy(pairs, g.opts.Announce)
	withCounts := map[string]string{partitionsKey: view.counts()}
	maps.Copy(withCounts, pairs)
	s := g.client.strategy
	s.subscribed = view
	if s.announced, err = newAnnouncement(withCounts); err != nil {
		// The counts of thousands of topics may not fit. The leader then assigns only the topics that it can describe.
		s.announced, err = newAnnouncement(pairs)
	}
	return err
}

// addTo returns the sticky assignor's user data with the member's key-value pairs added.
func (a announcement) addTo(sticky []byte) []byte {
	if a == "" {
		return sticky
	}
	if len(sticky) < 4 {
		sticky = []byte(noAssignment)
	}
	data := binary.BigEndian.AppendUint32(nil, binary.BigEndian.Uint32(sticky)+1)
	data = binary.BigEndian.AppendUint16(data, uint16(len(a)))
	data = append(data, a...)
	data = binary.BigEndian.AppendUint32(data, 0)
	return append(data, sticky[4:]...)
}

// ParseAnnouncement returns the key-value pairs that a member published in its subscription's user data, or nil if there are none.
// It leaves out this package's own pairs, such as the partition counts, which AnnouncedPartitions returns.
func ParseAnnouncement(data []byte) map[string]string {
	pairs := parsePairs(data)
	delete(pairs, partitionsKey)
	delete(pairs, failoverKey)
	if len(pairs) == 0 {
		return nil
	}
	return pairs
}

func parsePairs(data []byte) map[string]string {
	const header = 4 + 2 // number of topics, length of the first name
	if len(data) < header {
		return nil
	}
	end := header + int(binary.BigEndian.Uint16(data[4:]))
	if end > len(data) {
		return nil
	}
	text, ok := strings.CutPrefix(string(data[header:end]), announcePrefix)
	query, err := url.ParseQuery(text)
	if !ok || err != nil {
		return nil
	}
	pairs := make(map[string]string, len(query))
	for key := range query {
		pairs[key] = query.Get(key)
	}
	return pairs
}
