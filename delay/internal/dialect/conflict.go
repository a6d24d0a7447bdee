package dialect

import "bytes"

// RedeliverySuffix ends the name of a consumer group's redelivery topic.
const RedeliverySuffix = "-redelivery"

// repartitionSuffix ends the name of a topic in which Kafka Streams regroups records. It is no retry topic, whatever else
// its name contains.
const repartitionSuffix = "-repartition"

// failedTopics holds the topics that a record's headers name as the place where it failed. The topics can differ
// if a service copied a failed record's headers to a new record, and the new record then failed too.
type failedTopics struct {
	appended  Value // the last header that names the topic of a failure, except those of the SmallRye framework
	prepended Value // the first such header of SmallRye, which puts new headers in front
	other     Value // the last such header of any framework, except the header original-topic
}

func (f *failedTopics) add(t *Spec, topic []byte) {
	repartition := t.Dialect == KafkaStreams && bytes.HasSuffix(topic, []byte(repartitionSuffix))
	retryTopic := !repartition && len(stem(topic)) < len(topic)
	if len(topic) == 0 || retryTopic {
		return // Skip empty names and retry topics, which several business topics may share.
	}
	claim := Value{t, topic}
	switch {
	case t.Dialect != SmallRye && t.Dialect != SmallRyeRetry:
		f.appended = claim
	case f.prepended.Spec == nil:
		f.prepended = claim
	}
	if t.Name != "original-topic" {
		f.other = claim
	}
}

// Conflict returns two headers that name different original topics for the record, or nils if the headers agree. topic is
// where the record was read, such as orders-retry. If business is true, it is the business topic instead, such as orders.
func (h *History) Conflict(topic string, business bool) (first, second *Value) {
	named := h.Get(OriginTopic)
	if named == nil {
		return nil, nil
	}
	origin := stem(named.Bytes)
	f := &h.failedIn
	for _, claim := range [...]*Value{&f.appended, &f.prepended, &f.other} {
		if claim.Spec == nil || belongsTo(claim.Bytes, origin) || bytes.Equal(claim.Bytes, named.Bytes) {
			continue
		}
		if claim != &f.other && h.failedElsewhere(claim) {
			return named, claim
		}
		here := stem([]byte(topic))
		confirmed := (business || len(here) < len(topic)) && belongsTo(claim.Bytes, here)
		// Otherwise there is no conflict if the record was read from its original topic or a related one, such as its retry topic.
		// If it was read from a topic that is not related to claim's topic either, only the newest headers (f.appended and
		// f.prepended) can conflict, because older ones may have been copied from another record.
		if belongsTo(here, origin) || !confirmed && (claim == &f.other || !h.namesAnotherRecord(claim)) {
			continue
		}
		return named, claim
	}
	return nil, nil
}

// failedElsewhere reports whether claim, the newest header, contradicts the origin wherever the record was read.
func (h *History) failedElsewhere(claim *Value) bool {
	named := h.Get(OriginTopic)
	if h.Origin(OriginOffset) == nil || belongsTo(named.Bytes, claim.Bytes) {
		return false
	}
	// Kafka Streams passes headers on by default, and has one failure topic for all inputs. Similar names prove nothing there.
	if claim.Spec.Dialect == KafkaStreams {
		return true
	}
	// A name that extends the origin's, such as orders-failed, may be this record's own retry topic.
	return claim.Spec == named.Spec && !bytes.HasPrefix(claim.Bytes, named.Bytes)
}

// namesAnotherRecord reports whether claim is a header that gives a different original topic than h.Get(OriginTopic) does, and
// so must describe another record. It returns false in these cases:
//   - One framework wrote both headers. failedElsewhere judges those.
//   - claim's topic extends the other's name, as orders-failed extends orders, and so may be this record's own retry topic.
//   - The record has no original offset. A producer has then set the original topic on purpose, to route the record.
func (h *History) namesAnotherRecord(claim *Value) bool {
	named := h.Get(OriginTopic)
	return claim.Spec.Field == OriginTopic && claim.Spec.Dialect != named.Spec.Dialect &&
		h.Origin(OriginOffset) != nil && !bytes.HasPrefix(claim.Bytes, named.Bytes)
}

// belongsTo reports whether topic is the given business topic, one of its redelivery topics, or a mirror such as A.orders.
func belongsTo(topic, business []byte) bool {
	if rest, ok := bytes.CutPrefix(topic, business); ok && bytes.HasSuffix(rest, []byte(RedeliverySuffix)) && rest[0] == '-' {
		return true
	}
	alias, ok := bytes.CutSuffix(topic, business)
	return ok && (len(alias) == 0 || alias[len(alias)-1] == '.')
}

// stem removes a retry, delay or dead-letter suffix: orders-retry-0, orders_retry_2000 and orders.DLT all give orders.
func stem(topic []byte) []byte {
	from := 0
	for i := 0; i <= len(topic); i++ {
		if i < len(topic) && topic[i] != '-' && topic[i] != '.' && topic[i] != '_' {
			continue
		}
		switch string(topic[from:i]) {
		case "retry", "RETRY", "retries", "delay", "dlq", "DLQ", "dlt", "DLT":
			return topic[:max(from-1, 0)]
		}
		from = i + 1
	}
	return topic
}
