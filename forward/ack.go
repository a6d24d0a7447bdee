package forward

import "delay-scheduler/internal/kafkaio"

// Ack is the result of producing one record, as the sink of produce.New gets it. Tag is the record's. A nil Err means that all
// in-sync replicas have the record. Otherwise it was certainly not written, unless Uncertain is set.
type Ack = kafkaio.Ack

// Error says why a record was not written.
type Error = kafkaio.Error
